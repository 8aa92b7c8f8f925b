"""The core's tests compare its messages with tests/compat/wire, but `MUSTER_BLESS` could overwrite those files."""

from wire import COMPAT, encodings


def test_the_messages_of_the_previous_release_keep_their_encodings() -> None:
    (recorded,) = COMPAT.glob("releases/*/wire.txt")
    assert set(recorded.read_text().splitlines()) - set(encodings()) == set()
