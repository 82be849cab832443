"""Sends the messages of the outbox, until SIGTERM: python relay.py amqp://mq1,mq2,mq3"""

import os
import sys

import oncemq.sql
from sqlalchemy import create_engine

engine = create_engine(os.environ["DATABASE_URL"])

with oncemq.connect(sys.argv[1]) as client:
    oncemq.sql.Outbox().relay(client, engine.connect)
