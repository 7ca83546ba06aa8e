"""A suite that runs inside a job which holds one of two phones."""

import os
from typing import Callable

import pytest

import forgeyard

Acquire = Callable[..., forgeyard.Hold]


@pytest.mark.parametrize("selector", ["model=pixel8", "model in (pixel7,pixel8)", "model!=imx8", "by name"])
def test_uses_the_phone_of_the_job(forgeyard_hold: Acquire, selector: str) -> None:
    phone = forgeyard_hold(os.environ["FORGEYARD_SCOPE"] if selector == "by name" else selector)
    assert phone.lease == os.environ["FORGEYARD_LEASE"]
    assert phone.scope == os.environ["FORGEYARD_SCOPE"]
    assert phone.labels["model"] == "pixel8"
    assert "console" in phone.addresses


def test_gets_no_second_phone(forgeyard_hold: Acquire) -> None:
    with pytest.raises(forgeyard.RefusedError, match="too few"):
        forgeyard_hold(["model=pixel8", "model=pixel8"])


def test_gets_its_own_board(forgeyard_hold: Acquire) -> None:
    assert forgeyard_hold("model=imx8").lease != os.environ["FORGEYARD_LEASE"]


def test_block_gets_the_other_phone() -> None:
    with forgeyard.hold("model=pixel8", wait=600) as phone:
        assert phone.scope != os.environ["FORGEYARD_SCOPE"]


def test_does_not_wait_for_its_own_phone(forgeyard_hold: Acquire) -> None:
    forgeyard_hold("model=pixel8")
    with pytest.raises(forgeyard.BusyError, match="would wait for itself"):
        forgeyard_hold("model=pixel8")
