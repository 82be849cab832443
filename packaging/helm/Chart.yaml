apiVersion: v2
name: oncemq
description: Three or five nodes of OncemQ, a transactional message broker for AMQP 1.0 and JMS
version: 0.12.0
appVersion: v0.12.0
