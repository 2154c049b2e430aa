"""Memory limits that the kernel enforces: children of this process's cgroup. See cgroups(7)."""
import contextlib
import os
import tempfile


def _own_directory():
    """Of this process's cgroup for memory, and its version. Version 1 counts if there are both."""
    with open("/proc/self/cgroup", encoding="utf-8") as file:
        paths = {controller: path for _, controllers, path in (line.rstrip("\n").split(":", 2) for line in file)
                 for controller in controllers.split(",")}
    version, path = (1, paths["memory"]) if "memory" in paths else (2, paths.get(""))
    with open("/proc/self/mountinfo", encoding="utf-8") as file:
        for line in file:
            top, mount_point = line.split()[3:5]
            kind, *_, options = line.partition(" - ")[2].split()
            has_memory = kind == "cgroup2" if version == 2 else kind == "cgroup" and "memory" in options.split(",")
            if path and has_memory and os.path.commonpath([top, path]) == top:
                return os.path.join(mount_point, os.path.relpath(path, top)), version
    raise FileNotFoundError("no cgroup for memory is mounted")


class MemoryCgroup:
    """Raises OSError where the machine doesn't allow one. It changes no cgroup but its own, so with version 2 the parent
    must already have `memory` in its cgroup.subtree_control."""

    def __init__(self, memory_bytes):
        parent, self.version = _own_directory()
        self.directory = tempfile.mkdtemp(prefix="cairn-test-", dir=parent)
        self.processes_path = os.path.join(self.directory, "cgroup.procs")  # a process joins by writing its id there
        try:
            self._set("memory.limit_in_bytes" if self.version == 1 else "memory.max", memory_bytes)
            with contextlib.suppress(FileNotFoundError):  # the kernel doesn't count swap
                self._set(*(("memory.memsw.limit_in_bytes", memory_bytes) if self.version == 1 else ("memory.swap.max", 0)))
        except OSError:
            self.remove()
            raise

    def _set(self, name, number):
        with open(os.path.join(self.directory, name), "r+", encoding="ascii") as file:
            file.write(str(number))

    def remove(self):
        """Its processes must have ended."""
        os.rmdir(self.directory)
