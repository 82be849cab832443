queues: [payments]
topics: [paid]
subscriptions: # they collect events even before their services first start
  - {topic: paid, name: shipping, user: shipping}
  - {topic: paid, name: mailer, user: mailer}
policies: # each customer's orders stay in order, and a failed one is tried again for an hour
  payments: {groups: serial, retry-for: 1h}
  paid: {groups: serial, retry-for: 1h}
