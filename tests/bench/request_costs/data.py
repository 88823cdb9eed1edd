"""Generates the keys and values of a site from a seed."""
import json
import random
import uuid

from request_costs.case import ALL_KEYS, BATCH, FOLDERS, SETTINGS, TREE, VALUE

N_FEW = 20
WORDS = "cart user eu-west prod Zürich 東京 api v2 order mail cache feature_flags".split()


def make_name(rng, k):
    """Returns a name that is unique for k, and that is also a valid path of a file."""
    word = rng.choice(WORDS)
    match rng.randrange(6):
        case 0:
            return f"{word}:{k}"
        case 1:
            return f"{uuid.UUID(int=rng.getrandbits(128))}.{k}"
        case 2:
            return "/".join([*rng.choices(WORDS[:3], k=rng.randint(1, 4)), str(k)])
        case 3:
            return f"{word} {k} (copy)"
        case 4:
            return f"{word * rng.randint(2, 10)}-{k}"
        case _:
            return f"{k:08}"


def make_text(rng, size):
    return " ".join(rng.choices(WORDS, k=size // 2 + 1)).encode()[:size].decode(errors="ignore").encode().ljust(size, b".")


def make_value(rng):
    match rng.randrange(5):
        case 0:
            return str(rng.getrandbits(30)).encode()
        case 1:
            return json.dumps({word: rng.random() for word in rng.sample(WORDS, 4)}, indent=1).encode()
        case 2:
            return rng.randbytes(rng.randint(1, 300))
        case _:
            return make_text(rng, rng.randint(1, 120))


def make_keys(rng, count, folder_of):
    return dict(sorted((f"{folder_of(k)}{make_name(rng, k)}".encode(), make_value(rng)) for k in range(count)))


class Data:
    """Each dictionary is sorted by key. `n` returns the count for a Size. `few` and `one` are the same at both sites."""

    def __init__(self, seed, n):
        rng = random.Random(seed)
        self.few = make_keys(rng, N_FEW, lambda _: "few/")
        self.one = make_text(rng, 100)
        # The other keys lie on both sides of those that the cases ask for.
        self.others = make_keys(rng, n(ALL_KEYS), lambda k: ("accounts/", "jobs/", "visits/")[k % 3])
        self.tree = make_keys(rng, n(TREE), lambda k: f"tree/{k % n(FOLDERS):04}/")
        self.batch = make_keys(rng, n(BATCH), lambda _: "scratch/")
        self.settings = {b"settings/NAME_%06d" % k: make_text(rng, rng.randint(1, 60)).strip() for k in range(n(SETTINGS))}
        self.text, self.binary = make_text(rng, n(VALUE)), rng.randbytes(n(VALUE))

    def initial_keys(self):
        return self.others | self.tree | self.few | self.settings | {b"one": self.one, b"large/text": self.text, b"large/binary": self.binary}
