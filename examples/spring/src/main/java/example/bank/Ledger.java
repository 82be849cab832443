package example.bank;

import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

/** The database's side of a payment. */
@Service
public class Ledger {
    private final JdbcTemplate jdbc;

    Ledger(JdbcTemplate jdbc) {
        this.jdbc = jdbc;
    }

    /** Books a payment and commits. It is idempotent: the primary key detects a repeat. */
    @Transactional
    public void book(String id, String account, long amount) {
        int fresh = jdbc.update(
            "INSERT INTO payments VALUES (?, ?, ?, true) ON CONFLICT DO NOTHING", id, account, amount);
        if (fresh == 1) {
            jdbc.update("UPDATE accounts SET balance = balance + ? WHERE name = ?", amount, account);
        }
    }
}
