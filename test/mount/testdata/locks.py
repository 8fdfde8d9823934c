"""Prints how locks behave between processes that use two directories, which show the same files."""
import errno
import fcntl
import os
import signal
import struct
import sys
from fcntl import LOCK_EX, LOCK_NB, LOCK_SH

here, there = sys.argv[1:]
signal.alarm(60)


def outcome(call, *args):
    try:
        call(*args)
        return "ok"
    except OSError as e:
        return errno.errorcode[e.errno]


def ofd(fd, kind, at, command=fcntl.F_OFD_SETLK):
    fcntl.fcntl(fd, command, struct.pack("hhqqi4x", kind, 0, at, 1, 0))


def create(name):
    os.close(os.open(f"{here}/{name}", os.O_CREAT | os.O_WRONLY))
    return name


def opened(directory, name, flags=os.O_RDWR):
    return os.open(f"{directory}/{name}", flags)


def spawn(work):
    """Runs work in a child. The function returned gives what it has returned."""
    r, w = os.pipe()
    if (pid := os.fork()) == 0:
        signal.alarm(60)
        os.write(w, work().encode())
        os._exit(0)
    os.close(w)
    return lambda: (os.waitpid(pid, 0), os.read(r, 100).decode())[1]


def all_hold_then_wait(*parts):
    """Each part is a generator that takes a lock, yields, and yields the outcome of its wait. All take their locks before any waits."""
    (ready, is_ready), (go, let_go) = os.pipe(), os.pipe()

    def run(part):
        next(part)
        os.write(is_ready, b".")
        os.read(go, 1)
        return next(part)

    results = [spawn(lambda: run(part)) for part in parts]
    for _ in parts:
        os.read(ready, 1)
    os.write(let_go, b"." * len(parts))
    return sorted(result() for result in results)


def free(name):
    return spawn(lambda: outcome(fcntl.lockf, opened(there, name), LOCK_EX | LOCK_NB))()


def upgrade(directory, name, lock):
    fd = opened(directory, name)
    yield lock(fd, LOCK_SH)
    yield outcome(lock, fd, LOCK_EX)


def cross(directory, held, wanted):
    yield fcntl.lockf(opened(directory, held), LOCK_EX)
    yield outcome(fcntl.lockf, opened(directory, wanted), LOCK_EX)


def cross_ofd(directory, name, at):
    fd = opened(directory, name)
    yield ofd(fd, fcntl.F_WRLCK, at)

    def give_up(*_):
        raise OSError(errno.EINTR, "")

    signal.signal(signal.SIGALRM, give_up)
    signal.setitimer(signal.ITIMER_REAL, 0.3)
    yield outcome(ofd, fd, fcntl.F_WRLCK, 1 - at, fcntl.F_OFD_SETLKW).replace("EINTR", "waits").replace("ok", "waits")


for lock in fcntl.flock, fcntl.lockf:
    name = create(lock.__name__)
    print("two upgrades by", name, all_hold_then_wait(upgrade(here, name, lock), upgrade(there, name, lock)))

a, b, c = map(create, "abc")
print("a cycle of three files", all_hold_then_wait(cross(here, a, b), cross(there, b, c), cross(here, c, a)))
print("a chain", all_hold_then_wait(cross(here, a, b), cross(there, b, c)))
print("a cycle of OFD locks", all_hold_then_wait(cross_ofd(here, create("ofd"), 0), cross_ofd(there, "ofd", 1)))

first, second = opened(here, create("convert")), opened(there, "convert")
fcntl.flock(first, LOCK_SH)
fcntl.flock(second, LOCK_SH)
print("a failed conversion ends its flock", [outcome(fcntl.flock, fd, LOCK_EX | LOCK_NB) for fd in (first, second)])

for kind, lock in ("fcntl", lambda fd: fcntl.lockf(fd, LOCK_SH)), ("OFD", lambda fd: ofd(fd, fcntl.F_RDLCK, 0)):
    name = create("copy of " + kind)
    fd = opened(here, name, os.O_RDONLY)
    lock(fd)
    os.close(os.dup(fd))
    print(kind, "after the close of a copy", free(name))

    name = create("earlier than " + kind)
    earlier = opened(here, name, os.O_RDONLY)
    lock(opened(here, name))
    os.close(earlier)
    print(kind, "after the close of an earlier reader", free(name))

    name = create("inherited " + kind)
    fd = opened(here, name, os.O_RDONLY)
    spawn(lambda: outcome(lock, fd))()
    print(kind, "after the exit of its process, while another has the descriptor", free(name))
