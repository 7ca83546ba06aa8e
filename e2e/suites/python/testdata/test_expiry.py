"""The clock is set by hand, because a busy machine makes a real process notice its deadline late."""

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
