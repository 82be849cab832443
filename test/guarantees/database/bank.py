"""A service that calls a bank for each payout: bank.py BROKER DATABASE BANK."""

import sys
import urllib.request

import oncemq.sql

service = oncemq.sql.Service("payer", sys.argv[1], sys.argv[2])


@service.handle("payouts")
def pay(_db, _payout):
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(sys.argv[3] + "/python").close()


service.run()
