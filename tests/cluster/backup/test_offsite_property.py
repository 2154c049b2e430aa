"""After every random step, each moment within --keep that the remote could once restore gives the same state.

The seed decides the steps, but not their timing. OFFSITE_SEED=N runs only that seed.
"""
import datetime
import os
import random
import re
import shutil
import tempfile
import time

import cluster as harness
from cluster_backups import cairn, new_store, now
from offsite import EncryptedService, verify
from stores import Store, eventually

# It uploads one file of the list or a part of that, and fails.
CUT = """if [ $call = upload ] && name=$(grep {pattern} "$names" | tail -n 1) && [ "$name" ]; then
    rclone copyto "$2/$name" "$3$name"
    truncate -s '<{bytes}' "{remote}/$(rclone backend encode "$3" "$name")"; touch {home}/cut; exit 1
fi"""


def seconds_of(moment):
    return datetime.datetime.fromisoformat(moment).timestamp()


class Model:
    def __init__(self, service, seed, keep_s):
        self.service, self.cluster, self.keep_s = service, service.cluster, keep_s
        self.choose = random.Random(seed)
        self.stores = [Store(self.cluster, "default"), new_store(self.cluster, "red")]
        new_store(self.cluster, "idle")
        self.states = {}  # by moment; None until the remote can restore it
        self.comparisons = 0

    def write(self):
        """Each write adds a name, so the numbers of values identify a state."""
        for store in self.stores:
            for _ in range(self.choose.randint(1, 3)):
                store.write(self.choose.randbytes(8).hex(), self.choose.randbytes(self.choose.choice((4, 9000))).hex())

    def upload(self):
        self.service.wait_saved()

    def cut_upload(self):
        home = self.service.home
        self.service.set_fault(CUT.format(pattern=self.choose.choice(("red", "default", "checkpoint")), home=home,
                                          remote=self.service.remote, bytes=self.choose.choice((60, "1G"))))
        self.write()
        eventually((home / "cut").exists, "an upload is cut", 60)
        self.service.kill()
        (home / "cut").unlink()

    def kill(self):
        self.service.wait_saved(self.service.path)

    def local_files(self):
        return sorted([*self.service.path.glob("stores/*/*/*"), *self.service.path.glob("checkpoints/*")])

    def age_merged_files(self):
        self.service.kill()
        for file in self.local_files():
            os.utime(file, (0, 0))
        self.service.start().wait_saved()

    def harm_files(self):
        self.service.kill()
        for file in self.local_files():
            if self.choose.random() < 0.3:
                self.choose.choice((file.unlink, lambda: os.truncate(file, 10)))()

    def remove_folder(self):
        self.service.kill()
        shutil.rmtree(self.service.path / self.choose.choice(("", "stores", "stores/red", "checkpoints")), True)

    def state_at(self, copy, moment):
        with tempfile.TemporaryDirectory(dir=harness.parent_directory) as data:
            result = cairn(self.cluster, "restore", copy, "--to", moment, "--data-dir", data, status=None)
        return re.findall(r"(?m)^store (\S+): (\d+) value", result.stdout) if result.returncode == 0 else None

    def check(self):
        copy = self.service.decrypted()
        report = verify(self.cluster, copy, None)
        periods = [[seconds_of(each[end]["time"]) for end in ("first", "last")] for each in report["ranges"]]
        for moment, earlier in self.states.items():
            if seconds_of(moment) > time.time() - self.keep_s:
                state = self.states[moment] = self.state_at(copy, moment)
                assert earlier in (None, state) and state != [], (moment, earlier, state, report)
                distance_s = min((max(first - seconds_of(moment), seconds_of(moment) - last) for first, last in periods),
                                 default=1)
                assert distance_s < 0.005 if state else distance_s > 0, (moment, state, report)
                self.comparisons += earlier is not None

    def play(self, steps):
        self.upload()
        for _ in range(steps):
            step = self.choose.choice((self.upload, self.upload, self.cut_upload, self.cut_upload, self.kill,
                                       self.age_merged_files, self.harm_files, self.remove_folder))
            print(f"    {step.__name__}")
            self.write()
            self.states[now()] = None
            step()
            self.service.kill()
            self.service.set_fault("")
            self.check()
            self.service.start()
        self.upload()
        self.service.stop()
        self.check()
        assert all(state for moment, state in self.states.items() if seconds_of(moment) > time.time() - self.keep_s)


def check_seeds(make_cluster, directory, seeds, steps):
    for seed in [int(os.environ["OFFSITE_SEED"])] if "OFFSITE_SEED" in os.environ else seeds:
        print(f"    seed {seed}")
        keep_s = 3600 if seed % 2 else 6
        service = EncryptedService(make_cluster(1), f"{directory}/{seed}", f"{directory}/remote-{seed}",
                                   "--keep", f"{keep_s}s")
        model = Model(service, seed, keep_s)
        with service.start():
            model.play(steps)
        assert model.comparisons > 0 or keep_s < 3600


def test_the_remote_keeps_every_moment(make_cluster, directory):
    check_seeds(make_cluster, directory, [1], 8 if harness.is_long_run else 4)


test_the_remote_keeps_every_moment.deadline_seconds = 180


@harness.long
def test_the_remote_keeps_every_moment_with_more_seeds(make_cluster, directory):
    check_seeds(make_cluster, directory, [2, 3], 15)


test_the_remote_keeps_every_moment_with_more_seeds.deadline_seconds = 600
