"""Each test holds a device that is named after it. The Go test reads the results of their leases."""

import unittest
from typing import Callable, Iterator

import pytest

import forgeyard

Acquire = Callable[..., forgeyard.Hold]


@pytest.fixture(scope="session")
def unrelated() -> Iterator[None]:
    with forgeyard.hold("acme/device:unrelated"):
        yield


def test_passes(unrelated: None, forgeyard_session_hold: Acquire) -> None:
    forgeyard_session_hold("acme/device:passes")


def test_fails(forgeyard_hold: Acquire, forgeyard_module_hold: Acquire) -> None:
    forgeyard_hold("acme/device:fails")
    forgeyard_module_hold("acme/device:module")
    pytest.fail("no boot")


def test_skips(forgeyard_hold: Acquire) -> None:
    forgeyard_hold("acme/device:skips")
    with forgeyard.hold("acme/device:block"):
        pytest.skip("no camera")


@pytest.mark.xfail
def test_expected(forgeyard_hold: Acquire) -> None:
    forgeyard_hold("acme/device:expected")
    pytest.fail("a known bug")


def test_refused(forgeyard_hold: Acquire) -> None:
    forgeyard_hold("acme/device:refused")
    forgeyard_hold("model=missing")


@pytest.fixture
def flashed(forgeyard_hold: Acquire) -> None:
    forgeyard_hold("acme/device:setup")
    raise OSError("cannot flash")


def test_setup(flashed: None) -> None:
    pass


@pytest.fixture
def own() -> Iterator[None]:
    with forgeyard.hold("acme/device:own"):
        yield


def test_own(request: pytest.FixtureRequest) -> None:
    request.getfixturevalue("own")
    pytest.fail("no boot")


class TestClassic(unittest.TestCase):
    @pytest.fixture(autouse=True)
    def board(self, forgeyard_hold: Acquire) -> None:
        forgeyard_hold("acme/device:unittest")

    def test_unittest(self) -> None:
        self.fail("no boot")
