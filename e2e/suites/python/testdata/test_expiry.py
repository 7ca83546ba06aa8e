"""The clock is set by hand, because a busy machine makes a real process notice its deadline late."""

from typing import Any

import forgeyard
import pytest

DEADLINE = 100.0


@pytest.mark.parametrize(
    ("grace", "late", "text"),
    [
        (0, 0.1, "the hard deadline passed without a confirmation"),
        (60, 0.1, "session.grace ended without a confirmation"),
        (60, 5, "its deadline passed while this process was stopped"),
    ],
)
def test_expiry_names_its_cause(monkeypatch: pytest.MonkeyPatch, grace: float, late: float, text: str) -> None:
    sidecar = forgeyard._Sidecar("unused.sock")
    acquisition = forgeyard._Acquisition(sidecar, ["acme/device:board-1"], {"wait": "1s"}, None)
    acquisition._granted = True
    acquisition._grace = grace
    acquisition._deadline = DEADLINE
    monkeypatch.setattr(forgeyard, "_read_clock", lambda: DEADLINE + late)
    with pytest.raises(forgeyard.LostError, match=text):
        acquisition.check()


class Bed:
    """A hold with its clock and its sidecar. A long step of the clock is a pause of the process."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, **fields: Any) -> None:
        self.now = 1.0
        self.asked = 0
        self.is_sidecar_frozen = False
        self.response_fields: dict[str, Any] = {}
        sidecar = forgeyard._Sidecar("unused.sock")
        monkeypatch.setattr(forgeyard, "_read_clock", lambda: self.now)
        monkeypatch.setattr(sidecar, "read_hold", self.read_hold)
        self.acquisition = forgeyard._Acquisition(sidecar, ["acme/device:board-1"], {"wait": "1s"}, None)
        self.grant = self.build_renewal() | fields
        self.acquisition._apply_event(self.grant)

    def build_renewal(self) -> dict[str, Any]:
        return {
            "scope": "acme/device:board-1",
            "state": "owned",
            "epoch": "7",
            "lease": "L",
            "hold_key": "K",
            "deadline_in": "12s",
            "deadline_at_boottime": int((self.now + 12) * 1e9),
            "outlasts_silence": True,
        }

    def read_hold(self, hold_key: str, timeout: float) -> dict[str, Any]:
        self.asked += 1
        if self.is_sidecar_frozen:
            self.now += timeout + 0.01
            raise forgeyard.UnreachableError("timed out")
        return self.build_renewal() | self.response_fields

    def check_after(self, seconds: float) -> None:
        self.now += seconds
        self.acquisition.check()


@pytest.mark.parametrize("pause", [11.9, 12, 3600])
def test_pause_asks_once(monkeypatch: pytest.MonkeyPatch, pause: float) -> None:
    bed = Bed(monkeypatch)
    bed.check_after(pause)
    bed.acquisition._apply_event(bed.grant)
    bed.check_after(0.2)
    assert bed.asked == 1


def test_pause_ends_with_the_reason_of_the_sidecar(monkeypatch: pytest.MonkeyPatch) -> None:
    bed = Bed(monkeypatch)
    bed.response_fields = {"state": "lost", "reason": "revoked"}
    with pytest.raises(forgeyard.LostError, match="revoked"):
        bed.check_after(60)


def test_pause_waits_one_second(monkeypatch: pytest.MonkeyPatch) -> None:
    bed = Bed(monkeypatch)
    bed.is_sidecar_frozen = True
    with pytest.raises(forgeyard.LostError, match="expired"):
        bed.check_after(60)
    assert bed.now == pytest.approx(62.01)


@pytest.mark.parametrize(("step", "fields"), [(0.5, {}), (60, {"outlasts_silence": False}), (60, {"ends_in": "30s"})])
def test_other_holds_end_without_asking(monkeypatch: pytest.MonkeyPatch, step: float, fields: dict[str, Any]) -> None:
    bed = Bed(monkeypatch, **fields)
    with pytest.raises(forgeyard.LostError, match="expired"):
        while bed.now < 13:
            bed.check_after(step)
    assert bed.asked == 0


def test_grace_counts_only_for_a_hold_that_has_asked(monkeypatch: pytest.MonkeyPatch) -> None:
    bed = Bed(monkeypatch, grace="3600s")
    with pytest.raises(forgeyard.LostError, match="the hard deadline passed without a confirmation"):
        while bed.now < 13:
            bed.check_after(0.5)
