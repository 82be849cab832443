"""Run it with pytest. It needs a PostgreSQL database in $DATABASE_URL."""

import importlib
import os
import uuid
from pathlib import Path

import oncemq
import pytest
from sqlalchemy import select


@pytest.mark.skipif("DATABASE_URL" not in os.environ, reason="set DATABASE_URL")
@pytest.mark.oncemq(definitions=Path(__file__).parent / "../definitions.yaml")
def test_pays_once_when_the_leader_dies_during_the_charge(oncemq_cluster, oncemq_client, monkeypatch):
    monkeypatch.setenv("BROKER_URL", oncemq_cluster.urls)
    payments = importlib.import_module("payments")
    doomed = [oncemq_cluster.leader()]
    monkeypatch.setattr(payments, "charge", lambda order: doomed and doomed.pop().kill())
    order = payments.Order(str(uuid.uuid4()), "alice", 1250)
    oncemq_client.send("payments", oncemq.json_message(order, group_id=order.customer))

    payments.migrate()
    with payments.service as service:
        while oncemq_cluster.depth("payments") or not oncemq_cluster.depth("topic://paid::shipping"):
            pass  # each call waits for the cluster
        with service.transaction() as db:
            cents = db.scalars(select(payments.Payment.cents).filter_by(id=order.id)).all()
    assert cents == [1250]
    assert oncemq_cluster.depth("topic://paid::shipping") == 1
