"""A schedule on the real clock."""

import time

from scenario import scenario
from target import trigger


@scenario()
def one_minute(target):
    # Leaves time to create the objects.
    minute = int(time.time() + 30) // 60 + 1
    start, end = (f"{at % 60} * * * *" for at in [minute, minute + 1])
    target.create(trigger("cron", timezone="Etc/UTC", start=start, end=end, desiredReplicas=3))
    target.has(3)
    assert time.time() >= minute * 60, "scaled out before the start"
    target.has(0)
    assert time.time() >= (minute + 1) * 60, "scaled in before the end"
