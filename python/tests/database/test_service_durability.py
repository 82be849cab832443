"""A service's commits on a PostgreSQL that does not wait for its disk."""

from test_service import NO_BROKER, done, entered, on


@on("url")
async def test_a_commit_waits_for_the_disk_after_an_undone_send(shop):
    shop.own.execute(f"""ALTER DATABASE {shop.name} SET synchronous_commit = off;
        CREATE FUNCTION insist() RETURNS trigger LANGUAGE plpgsql
            AS $$ BEGIN ASSERT current_setting('synchronous_commit') = 'on'; RETURN NULL; END $$;
        CREATE CONSTRAINT TRIGGER t AFTER INSERT ON done INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION insist()""")
    service = shop.service(NO_BROKER)
    async with entered(service.transaction()) as db:
        await shop.run(db, "INSERT INTO done VALUES (1)")
        await shop.run(db, "SAVEPOINT own")
        await done(service.send(db, "sales", 1))
        await shop.run(db, "ROLLBACK TO own")
    assert (shop.count("done"), shop.count("oncemq.outbox")) == (1, 0)
