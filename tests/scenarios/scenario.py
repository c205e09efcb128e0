"""The list of all scenarios."""

from functools import partial
from itertools import product

SCENARIOS = {}


def scenario(**choices):
    """Registers a function that takes a Target, once for each combination of its further arguments."""

    def register(steps):
        for values in product(*choices.values()):
            name = "-".join([steps.__module__.removeprefix("sources."), steps.__name__, *values])
            SCENARIOS[name.replace("_", "-").lower()] = partial(steps, **dict(zip(choices, values)))
        return steps

    return register
