"""The pods of docs/kubernetes.yaml as processes of this machine.

Each has a loopback address of its own, and the names of the headless service are in a hosts file that only these
processes see. So a pod can come back under its name with another address.
"""

import atexit
import os
import shutil
import socket
import subprocess
import tempfile
import time
from pathlib import Path

import manifest
import requests

DEADLINE_S = 60
# As many as the file can grow to.
PODS_MAX = 7
# Shows a process its own hosts file, and nobody else.
OWN_HOSTS = 'mount --bind "$0" /etc/hosts && exec "$@"'


def unshare():
    """What starts a program with mounts of its own."""
    return ["unshare", "--mount"] + ([] if os.geteuid() == 0 else ["--map-root-user"])


def can_have_own_hosts():
    """Whether this machine lets us."""
    tried = subprocess.run([*unshare(), "sh", "-c", OWN_HOSTS, "/etc/hosts", "true"], capture_output=True)
    return tried.returncode == 0


def free_port():
    """One that nobody has on any address, and that leaves room for that of the peers."""
    for port in range(20000 + os.getpid() % 1000, 22000):
        try:
            for number in (port, port + 10000):
                with socket.socket() as it:
                    it.bind(("0.0.0.0", number))
        except OSError:
            continue
        return port
    raise RuntimeError("no port is free")


class Pods:
    """Those of the StatefulSet, and such as it gets when it grows."""

    def __init__(self):
        self.folder = Path(tempfile.mkdtemp(prefix="serverv2-pods-"))
        atexit.register(self.stop)
        self.port = free_port()
        self.networks = dict.fromkeys(manifest.pods(PODS_MAX), 1)
        self.processes = {}
        self.hosts = self.folder / "hosts"
        self.hosts.write_text(self._hosts())

    def _hosts(self):
        service = manifest.named("StatefulSet")["spec"]["serviceName"]
        names = manifest.pods(PODS_MAX).items()
        return "".join(f"{self.address(number)} {name}.{service}\n" for number, name in names)

    def address(self, number):
        """Where a pod is now."""
        return f"127.77.{self.networks[number]}.{number}"

    def move(self, number):
        """Gives a pod another address."""
        self.networks[number] += 1
        # In one piece and in place: the file is mounted, and no name may be missing for a moment.
        with self.hosts.open("r+") as file:
            file.write(self._hosts())

    def here(self, text):
        """A text with the port for peers that it is here."""
        return text.replace(":18102", f":{self.port + 10000}")

    def start(self, number, **changed):
        """Starts one as its container does, with changes to the file's variables."""
        environment = {name: self.here(value) for name, value in (manifest.environment(number) | changed).items()}
        environment |= {
            "PATH": os.environ["PATH"],
            # The image's, but for the place.
            "DATA_DIR": str(self.folder / str(number)),
            "BIND_HOST": self.address(number),
            "PORT": str(self.port),
            # No balancer has to notice anything.
            "DRAIN_NOTICE": "0",
        }
        with (self.folder / f"{number}.log").open("a") as log:
            self.processes[number] = subprocess.Popen(
                [*unshare(), "sh", "-c", OWN_HOSTS, self.hosts, os.environ["SERVERV2_BIN"], "run"],
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def probe(self, number, which):
        """Asks what a probe asks, and gives the status; none if nobody answers."""
        path = manifest.container()[which]["httpGet"]["path"]
        try:
            return requests.get(f"http://{self.address(number)}:{self.port}{path}", timeout=DEADLINE_S).status_code
        except requests.RequestException:
            return None

    def until(self, number, which, status):
        """Waits for an answer."""
        end = time.monotonic() + DEADLINE_S
        while (answer := self.probe(number, which)) != status:
            if time.monotonic() > end:
                log = (self.folder / f"{number}.log").read_text()
                raise AssertionError(f"node {number}: {which} gets {answer} and not {status}:\n{log}")
            time.sleep(0.05)

    def run(self, number, *words, wanted=lambda _: True):
        """Runs a command as in the container of a pod, until it succeeds and `wanted` accepts its output."""
        program, *arguments = words
        assert program == "serverv2", words
        end = time.monotonic() + DEADLINE_S
        while True:
            done = subprocess.run(
                [os.environ["SERVERV2_BIN"], *map(self.here, arguments)],
                env={"PATH": os.environ["PATH"], "DATA_DIR": str(self.folder / str(number))},
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                timeout=DEADLINE_S,
            )
            if done.returncode == 0 and wanted(done.stdout):
                return done.stdout
            # Others may not listen yet.
            if time.monotonic() > end:
                raise AssertionError(f"{words} on node {number}: {done.stdout}")
            time.sleep(0.1)

    def end(self, number):
        """Ends one as Kubernetes does, and gives its exit code."""
        self.run(number, *manifest.container()["lifecycle"]["preStop"]["exec"]["command"])
        return self.processes[number].wait(timeout=DEADLINE_S)

    def stop(self):
        """Ends all, and removes what they wrote."""
        atexit.unregister(self.stop)
        for process in self.processes.values():
            process.kill()
            process.wait()
        logs = "".join(log.read_text() for log in self.folder.glob("*.log"))
        shutil.rmtree(self.folder, ignore_errors=True)
        # A panic is a defect, also where nobody notices anything.
        if "panicked" in logs:
            raise AssertionError("a server panicked:\n" + logs)
