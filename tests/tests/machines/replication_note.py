"""A plug-in of the record server. It reports the state of the peer's copy after each fsync:

replicated  DRBD is connected, and the peer's disk is up to date.
alone       It is not, and no stale mark has been seen yet.
marked      It is not, and the cluster has marked the peer's copy as stale.
"""

import _socket, _thread, posix, time

PEER = "beta" if posix.uname().nodename == "alpha" else "alpha"
STATE = "/proc/drbd"
if "version: 9" in open(STATE).read():
    STATE = f"/sys/kernel/debug/drbd/resources/r0/connections/{PEER}/0/proc_drbd"

# The notes since the peer was lost, or None while it is up to date.
episode = None


def note():
    global episode
    with open(STATE, "rb", buffering=0) as state:
        if b"/UpToDate" in state.read(4096):
            episode = None
            return "replicated"
    if not episode:
        episode = ["alone"]
        # In a thread, because a slow daemon must not hold writes back: that would hide the window.
        _thread.start_new_thread(await_mark, (episode,))
    return episode[-1]


def await_mark(notes):
    started = time.monotonic()
    while episode is notes:
        if has_committed_mark(status().decode()):
            notes.append("marked")
            return
        time.sleep(0.05 + (time.monotonic() - started) / 10)


def has_committed_mark(text):
    """The status also lists a mark that is only proposed. Its reason ends with `(record EPOCH.VERSION)`."""
    mark = between(text, f'"bans":{{"{PEER}"', '"}')
    applied = between(text, '"obeyed":{', "}")
    return mark and int(applied.rpartition(":")[2]) >= int(mark.rpartition(".")[2].rstrip(")"))


def between(text, start, end):
    return text.partition(start)[2].partition(end)[0]


def status():
    daemon = _socket.socket(_socket.AF_UNIX)
    try:
        daemon.connect("/run/crm/crm.sock")
        daemon.sendall(b'{"v":1,"request":"status"}\n')
        return open(daemon.fileno(), "rb", closefd=False).readline()
    except OSError:
        return b""
    finally:
        daemon.close()
