"""The history can be read although its writers are killed."""

import json
import tempfile
import unittest
from pathlib import Path

from chaos_run.history import Reader

ENTRY = {"op": "tags", "host": "h1-é", "tags": {"zone": "{a}"}}
LINE = json.dumps(ENTRY, ensure_ascii=False).encode() + b"\n"


def read(text):
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "history")
        path.write_bytes(text)
        return Reader(path).read()


class TestReader(unittest.TestCase):
    def test_an_interrupted_write_loses_only_its_own_entry(self):
        for length in range(len(LINE)):
            self.assertEqual(read(LINE + LINE[:length] + LINE), [ENTRY, ENTRY])

    def test_other_damage_is_an_error(self):
        with self.assertRaises(ValueError):
            read(LINE[:20] + b"\n")
