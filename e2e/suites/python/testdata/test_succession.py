"""Holds in quick succession, as those of a fixture."""

import unittest.mock

import pytest

import forgeyard

SHARD = "acme/workflow-group:shard"
TIMEOUT = 120


def test_healthy_hold_prepares_no_error(monkeypatch: pytest.MonkeyPatch) -> None:
    """The advice of that error looks at several files."""
    advise = unittest.mock.Mock(return_value="")
    monkeypatch.setattr(forgeyard, "_advise_on_sidecar", advise)
    with forgeyard.hold(SHARD, wait=TIMEOUT):
        advise.assert_not_called()
