queues: [payments]
topics: [paid]
subscriptions: # they collect events even before their services first start
  - {topic: paid, name: shipping, user: shipping}
  - {topic: paid, name: mailer, user: mailer}
