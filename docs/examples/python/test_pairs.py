"""Each test gets two phones together. It needs a lab with two devices that have the label model=pixel8."""

from collections.abc import Callable

import pytest

from forgeyard import Hold


@pytest.mark.parametrize("app", ["chat", "call"])
def test_pairs(forgeyard_hold: Callable[[list[str]], list[Hold]], app: str) -> None:
    caller, callee = forgeyard_hold(["model=pixel8", "model=pixel8"])
    assert caller.scope != callee.scope
    print(app, caller.labels, caller.addresses, callee.labels, callee.addresses)
