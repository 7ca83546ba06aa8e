"""Tests of a lab with two phones."""

import os
import subprocess
from typing import Any, Callable

import pytest

import forgeyard

Acquire = Callable[..., Any]

PHONE = "model=pixel8"
NAMES = ["acme/device:phone-1", "acme/device:phone-2"]


@pytest.mark.parametrize("number", range(4))
def test_needs_both(forgeyard_hold: Acquire, number: int) -> None:
    phones = forgeyard_hold([PHONE, PHONE])
    with open("in-use", "x"), open("workers", "a") as workers:  # fails if the other worker is here too
        print(os.environ["PYTEST_XDIST_WORKER"], file=workers)
        while not os.path.exists("other-waits"):
            phones[1].sleep(0.02)
    os.remove("in-use")
    assert sorted(phone.scope for phone in phones) == NAMES
    assert all(phone.scope.endswith(phone.labels["serial"]) for phone in phones)
    assert phones[0].addresses["console"] != phones[1].addresses["console"]


def test_one_gets_all_or_none() -> None:
    with forgeyard.hold("serial=phone-2", wait=600):
        for wait in 0, 0.2:
            for scopes in [PHONE, PHONE], ["serial=phone-2"], NAMES:
                with pytest.raises(forgeyard.BusyError) as busy, forgeyard.hold(scopes, wait=wait):
                    pass
                assert isinstance(busy.value, forgeyard.RefusedError) and busy.value.cause == "busy"
        with forgeyard.hold(NAMES[0], wait=600):
            pass
    with forgeyard.hold(("serial=phone-2", PHONE), wait=600, grace=True) as phones:
        assert [phone.scope for phone in phones] == NAMES[::-1]
        assert not phones[1].uncertain


@pytest.mark.parametrize("scopes", [["model=none"], [PHONE] * 3, [PHONE, NAMES[0]]])
def test_one_that_never_fits_is_not_busy(scopes: list[str]) -> None:
    with pytest.raises(forgeyard.RefusedError) as refusal, forgeyard.hold(scopes):
        pass
    assert not isinstance(refusal.value, forgeyard.BusyError)


@pytest.mark.parametrize("lost", [0, 1])
def test_one_loss_releases_the_other_cleanly(lost: int) -> None:
    names = [f"acme/environment:pair-{lost}-{i}" for i in range(2)]  # an unclean end would block them
    with pytest.raises(forgeyard.LostError, match=f"^{names[lost]} with epoch .* revoked"):
        with forgeyard.hold(names, wait=600) as holds:
            command = ["forgeyard", "force-release", names[lost], "--epoch", str(holds[lost].epoch), "--reason", "test"]
            subprocess.run(command, check=True, env={**os.environ, "FORGEYARD_CONFIG": os.readlink("operator")})
            with pytest.raises(forgeyard.LostError):
                holds[1 - lost].sleep(600)
    with forgeyard.hold(names[1 - lost]):
        pass


@pytest.mark.parametrize("tenant", ["", "acme/"])
@pytest.mark.parametrize(
    "text",
    ["model=x", "model!=x", "os in (13,14)", "os notin (12)", "camera", "!camera", "camera,!sim", " usb_3 ",
     "url=a/b:c", "host in (a/b:c)", "camera, host notin(h:1)"],
)
def test_one_selector_is_sent_unchanged(tenant: str, text: str) -> None:
    assert forgeyard._describe_scopes([tenant + text]) == {"any": [tenant + text]}


@pytest.mark.parametrize("text", ["acme/device:in", "acme/custom:a/b", "environment:prod", "acme/device-1", ""])
def test_one_scope_is_no_selector(text: str) -> None:
    assert forgeyard._describe_scopes([text]) == {"scope": text}
