"""All the places where this package reaches into a library's objects.

A function that leaves the transaction to the inbox needs none of the hooks that report to a Watch. They keep the
scenarios rollback-retry, rollback-kill and raw-rollback-kill from booking twice. If a library lacks what a hook
expects, that hook is left out.
"""
