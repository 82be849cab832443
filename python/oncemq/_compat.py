"""The environment variable ONCEMQ_COMPAT. docs/reference/versions.md lists its effects."""

import logging
import os

_has_warned = False


def like_0_5() -> bool:
    """Return whether to behave as v0.5.0 where v0.6.0 contradicts it. An unknown value gets one warning."""
    global _has_warned
    value = os.environ.get("ONCEMQ_COMPAT", "")
    if value not in ("", "0.5", "0.6") and not _has_warned:
        _has_warned = True
        logging.getLogger("oncemq").warning("ONCEMQ_COMPAT has no effect: its value must be 0.5 or 0.6")
    return value == "0.5"
