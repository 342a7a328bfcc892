"""What nodes tell operators is true, during incidents too. Vocabulary: lab.py."""

import os
import re
import shutil

import tap
from lab import Lab, wait_until
from test_cluster import Cluster
from test_files import SmallDisks
from test_incident import PATIENT, WIDTH


def text(node, *words, code=None):
    """What erlmcp-admin prints there; it fits a terminal."""
    done = node.run("erlmcp-admin", *words)
    assert code in (None, done.returncode), (words, done.returncode, done.stdout, done.stderr)
    for line in done.stdout.splitlines():
        assert len(line) <= WIDTH, f"too wide: {line}"
    return done.stdout


def prose(node, *words):
    """The same in one line."""
    return " ".join(text(node, *words).split())


def member(status, node):
    """What the answering node knows of that one; it may not have said anything yet."""
    found = next(one for one in status["members"] if one["name"] == node.name)
    return {**found, "said": found["said"] or {"alarms": [], "n_alarms": None, "disk_free_bytes": None, "paused_ms": 0}}


def test_an_alarm_of_one_is_seen_at_all():
    """a member's full disk is seen at every member, with its alarm, its free space and what it stored"""
    with SmallDisks() as c:
        victim = c.follower()
        c.fill(victim)
        c.pour_past_reserve()
        wait_until(lambda: victim in c.complaining(), 60, f"{victim} has an alarm")
        for node in c.nodes:
            def told(asked=node):
                said = member(asked.status(), victim)["said"]
                return said["disk_free_bytes"] is not None and said["disk_free_bytes"] < 1 << 20 and "disk_full" in [one["word"] for one in said["alarms"]]
            wait_until(told, 60, f"{node} knows the alarm of {victim}")
            shown = text(node, "cluster", "status")
            assert re.search(rf"^ \d!{victim.name} ", shown, re.M), shown
            assert shown.count("ALARM disk full") == 1, shown
        wait_until(lambda: re.search(r" kB of 1\d\d MB free", prose(victim, "explain")), 60, "explain has the size")
        # Without one more member writes wait.
        leader = c.leader()
        away = c.others(victim, leader)[0]
        away.stop()
        wait_until(lambda: c.put(leader, 1) != "ok" and re.search("writes still wait|nobody served for at least", prose(leader, "timeline")),
                   60, "the timeline tells that, or of an election that has come between")
        c.make_room(victim)
        away.start()
        c.wait_all_see_all()
        for node in c.nodes:
            wait_until(lambda asked=node: member(asked.status(), victim)["said"]["n_alarms"] == 0, 60,
                       f"{node} knows that the alarm is over")
        wait_until(lambda: re.search(r"ALARM member stores nothing[^(]*\(at [^)]*; over at", prose(leader, "timeline")), 60,
                   "the timeline tells its end")


def test_a_data_directory_that_vanishes():
    """a node whose data directory is deleted has an alarm at every member, is not ready, and heals by a restart"""
    with Cluster() as c:
        c.wait_put(1, 7)
        victim = c.follower()
        shutil.rmtree(victim.data)
        for node in c.others(victim):
            wait_until(lambda asked=node: "data_directory_gone" in
                       [one["word"] for one in member(asked.status(), victim)["said"]["alarms"]], 60,
                       f"{node} knows that {victim} has lost its data directory")
            wait_until(lambda asked=node: not member(asked.status(), victim)["storing"], 60,
                       f"{victim} counts for nothing that is stored")
        ready = victim.shell("curl", "-s", f"http://{c.fabric.address(victim.host)}:8080/readyz").stdout
        assert ready.startswith("not ready: data_directory_gone"), ready
        assert "or has lost its data directory" in victim.run("erlmcp-admin", "cluster", "status").stderr
        other = c.others(victim)[0]
        wait_until(lambda: "free space not known" in prose(other, "explain", victim.name), 60, "no size is made up")
        for node in (victim, other):
            wait_until(lambda asked=node: f"may-stop {victim.name}`" in prose(asked, "timeline"), 60,
                       f"the timeline at {node} has the alarm, with a command that can be typed")
        victim.restart()
        c.all_show(7)
        c.wait_all_see_all()
        wait_until(lambda: "with an empty disk, and fetched the state" in prose(other, "timeline"), 60, "the loss is told")


def test_large_packets_vanish():
    """who sends what does not pass a tunnel says so, with the size, at every member; a cut is told as a cut"""
    with Cluster() as c:
        leader = c.leader()
        sender, other = c.others(leader)
        c.isolate(other)
        c.wait_fenced(other)
        c.heal()
        c.wait_all_see_all()
        for one, another in ((sender, leader), (leader, sender)):
            c.fabric.drop_large(one.host, another.host)

        def alarmed():
            sender.eval(f"erlmcp_session:put({c.session}, big, <<0:160000>>).")
            return sender.log.grep(f"ALARM: large packets lost: packets of 1500 bytes from {sender} do not reach {leader}")
        wait_until(alarmed, 60, f"{sender} says what is lost")
        wait_until(lambda: any(one["word"] == "large_packets_lost" for one in member(other.status(), sender)["said"]["alarms"]),
                   60, f"{other} knows it, too")
        assert not other.log.grep("ALARM: large packets"), "a cut is no question of size"
        c.fabric.accept()
        c.wait_all_see_all()


def test_a_name_without_address():
    """a member whose host has no address is in the log with a remedy, and once more when it has one"""
    with Lab(1) as lab:
        node = lab.nodes[0]
        hosts = os.path.join(lab.directory, "hosts")
        node.settings = {"ERLMCP_SEED_NODES": f"{node.name},erlmcp@one.example,erlmcp@two.example"}

        def know(*names):
            with open(hosts, "w", encoding="ascii") as file:
                file.write("".join(f"{lab.fabric.address(node.host)} {name}\n" for name in ("localhost", *names)))
        know("two.example")
        node.start(under=("sh", "-c", f'mount --bind {hosts} /etc/hosts && exec "$@"', "sh"))
        wait_until(lambda: node.log.grep(r"Waiting for 'erlmcp@one.example': its host name has no address. "
                                         ".*ERLMCP_SEED_NODES"), 60, "the name is told")
        assert not node.log.grep("two.example.*address")
        know("one.example", "two.example")
        wait_until(lambda: node.log.grep("'erlmcp@one.example': its host name has an address now"), 60, "it is known again")


def test_a_pause_is_no_cut():
    """a node that was stopped for a while says so, and blames nobody for what it did not hear"""
    with Lab(3) as lab:
        lab.start()
        lab.wait_all_see_all()
        victim = lab.follower()
        mark = victim.log.mark()
        victim.pause()
        lab.wait_states(lab.others(victim), ("degraded",))
        victim.cont()
        lab.wait_all_see_all()
        said = victim.log.text()[mark:]
        assert re.search(r"This node was paused for \d+ ms and heard nobody: its process did not run", said), said
        paused = said.index("This node was paused")
        for lost in re.finditer(r"Node '.*' lost: (.*)", said):
            assert lost.start() > paused and "this node was paused" in lost.group(1), said
        assert "has been silent" not in said, said
        for node in lab.others(victim):
            wait_until(lambda asked=node: member(asked.status(), victim)["said"]["paused_ms"] > 100, 60,
                       f"{node} knows that {victim} was paused")


def test_no_victory_before_the_verdict():
    """who is cut off never says that it is in the majority; who stays with one does, once"""
    with Lab(3, **PATIENT) as lab:
        lab.start()
        lab.wait_all_see_all()
        victim = lab.leader()
        marks = {node: node.log.mark() for node in lab.nodes}
        lab.isolate(victim)
        wait_until(lambda: victim.log.grep("MINORITY PARTITION DETECTED", since=marks[victim]), 60, "the verdict")
        assert not victim.log.grep("MAJORITY PARTITION", since=marks[victim])
        for node in lab.others(victim):
            wait_until(lambda one=node: one.log.grep(r"part of the majority partition \(2 >= 2\)", since=marks[one]), 60,
                       f"{node} says that it is in the majority")


def test_may_stop():
    """may-stop lets one of three go, and nobody else until that one is back"""
    with Lab(3) as lab:
        lab.start()
        lab.wait_all_see_all()
        first, second, third = lab.nodes
        wait_until(lambda: first.run("erlmcp-admin", "may-stop").returncode == 0, 60, f"{first} may stop")
        assert text(first, "may-stop", third.name.split("@")[1], code=0) == \
            f"yes: without {third.name} 2 of 3 voters would serve, 2 are needed\n"
        third.kill9()
        lab.wait_states([first, second], ("degraded",))
        no = " ".join(text(first, "may-stop", second.name, code=1).split())
        assert no == f"no: without {second.name} 1 of 3 voters would serve, 2 are needed; {third.name} is not heard", no
        assert text(first, "may-stop", second.name, "--wait", "1", code=1)
        third.start()
        assert text(first, "may-stop", second.name, "--wait", "60", code=0).startswith("yes")
        assert first.run("erlmcp-admin", "may-stop", "--wait", "soon").returncode == 64
        assert third.stop() == 0
        assert third.run("erlmcp-admin", "may-stop").returncode == 2


def test_a_cut_between_two():
    """all are up, and two do not hear each other: every node says which, nobody is to be restarted, and who connects them must stay"""
    with Lab(3) as lab:
        lab.start()
        lab.wait_all_see_all()
        first, bridge, third = lab.nodes
        lab.cut_oneway(first, third)
        cut = f"{first.name} and {third.name} are up, and do not hear each other"
        for node in lab.nodes:
            wait_until(lambda one=node: cut in " ".join(one.run("erlmcp-admin", "cluster", "status").stdout.split()), 60, f"{node} tells")
            wait_until(lambda one=node: "restart nobody" in " ".join(one.run("erlmcp-admin", "explain").stdout.split()), 60, f"{node} explains")
        no = " ".join(text(bridge, "may-stop", code=1).split())
        assert no == f"no: without {bridge.name} 1 of 3 voters would serve, 2 are needed; {first.name} and {third.name} do not hear each other", no
        assert f"{third.name} is not heard here, but at {bridge.name}: ask there" in " ".join(text(first, "may-stop", code=1).split())
        lab.heal()
        for node in lab.nodes:
            wait_until(lambda one=node: cut not in " ".join(one.run("erlmcp-admin", "cluster", "status").stdout.split()), 60, f"{node} tells")
        wait_until(lambda: bridge.run("erlmcp-admin", "may-stop").returncode == 0, 60, f"{bridge} may stop")


def test_doctor_waits_for_nobody():
    """a node that is cut off, with its name server, is examined at once; no name is blamed for that"""
    with Lab(3) as lab:
        lab.start()
        lab.wait_all_see_all()
        victim, other, _ = lab.nodes
        lab.isolate(victim)
        wait_until(lambda: victim.status().get("reachable") == 1, 60, f"{victim} is alone")
        names = f"{victim.name},erlmcp@n1.example,erlmcp@n2.example"
        done = victim.shell("env", f"ERLMCP_SEED_NODES={names}", victim.lab.program("erlmcp-admin"), "doctor",
                            timeout=20)
        told = " ".join(done.stdout.split())
        assert done.returncode == 2 and "has been fenced for" in told, told
        assert "correct the name" not in told and told.count("no name server answers") == 2, told
        other.pause()
        told = " ".join(text(other, "doctor", code=2).split())
        assert f"{other.name} (process {other.pid()}) was stopped by a signal -> `kill -CONT`" in told, told


if __name__ == "__main__":
    tap.main(globals())
