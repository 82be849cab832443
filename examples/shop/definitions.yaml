queues: [payments, pickups]
topics: [paid]
subscriptions: # they collect events even before their services first start
  - {topic: paid, name: shipping, user: shipping}
  - {topic: paid, name: mailer, user: mailer}
schedules:
  pickup: {to: pickups, cron: "0 17 * * MON-FRI", zone: Europe/Berlin}
