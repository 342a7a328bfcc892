"""Tests scale.sh, rotate-cookie.sh and the chart's scripts against stubs. test/kubernetes runs them on a cluster."""

import contextlib
import json
import os
import pathlib
import subprocess
import tarfile
import tempfile

from lab import TOP

SCALE = os.path.join(TOP, "deploy", "kubernetes", "scale.sh")
ROTATE = os.path.join(TOP, "deploy", "kubernetes", "rotate-cookie.sh")
MEMBER = pathlib.Path(TOP, "deploy", "helm", "erlmcp", "files", "member.sh")
BACKUP = MEMBER.with_name("backup.sh")


@contextlib.contextmanager
def stubs(**programs):
    """Yield a directory of shell scripts that append their command lines to the file "calls"."""
    with tempfile.TemporaryDirectory(prefix="erlmcp-scale-") as name:
        directory = pathlib.Path(name)
        (directory / "calls").touch()
        for program, body in {"sleep": "", **programs}.items():
            path = directory / program.replace("_", "-")
            path.write_text(f'#!/bin/sh\necho "{path.name} $*" >>calls\n{body}\n')
            path.chmod(0o755)
        yield directory


def run(directory, *command, **variables):
    """Return the exit code, the output and the calls of the stubs."""
    done = subprocess.run(
        ["sh", *command],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
        timeout=60,
        cwd=directory,
        env={"PATH": f"{directory}:/usr/bin:/bin", **variables},
    )
    return done.returncode, done.stdout, (directory / "calls").read_text().splitlines()


def status(voters, down=()):
    """Return the relevant part of `erlmcp-admin status --json`."""
    return json.dumps(
        {
            "limits": [{"name": "sessions"}],
            "members": [
                {
                    "name": f"erlmcp@erlmcp-{number}.x",
                    "self": number == 0,
                    "voter": True,
                    "member": True,
                    "linked": number not in down,
                    "heard": number not in down,
                }
                for number in range(voters)
            ],
        }
    )


def scale(argument, replicas, before, after=None, release="", handover=0, **variables):
    """Run scale.sh. The members report `before` until the StatefulSet is scaled, and then `after`.

    `home hand-over` prints its command line, and exits with the code `handover`.
    """
    with stubs(
        kubectl=f"""case $* in
*spec.replicas*) echo {replicas} ;;
*release-name*) echo {release} ;;
*printenv*) echo erlmcp@erlmcp-0.x ;;
*hand-over*) echo "$*"; exit {handover} ;;
*exec*) if grep -q ' scale ' calls; then echo '{after}'; else echo '{before}'; fi ;;
esac"""
    ) as directory:
        code, text, calls = run(directory, SCALE, argument, ERLMCP_SCALE_WAIT="0", **variables)
    return code, text, [call.split()[-1] for call in calls if " scale " in call]


def test_scale():
    """scale.sh sets the replicas and succeeds once the voters match"""
    for old, new in ((3, 5), (5, 3)):
        code, text, changes = scale(str(new), old, status(old), status(new))
        assert code == 0 and f"{new} members" in text and changes == [f"--replicas={new}"], text
    code, text, _ = scale("5", 3, status(3), status(4))
    assert code == 1 and "do not match the 5 pods" in text, text


def test_handover():
    """the pods that will stop first hand over their users' files, unless they are down or that is waived"""
    command = "home hand-over erlmcp@erlmcp-3.x erlmcp@erlmcp-4.x\n"
    for handover in 0, 2:
        code, text, changes = scale("3", 5, status(5), status(3), handover=handover)
        assert (code, changes) == (0, ["--replicas=3"]), text
        assert command in text
        assert ("cluster leave NODE" in text) == (handover == 2)
    code, text, changes = scale("3", 5, status(5), status(3), handover=1)
    assert (code, changes) == (1, []), text
    assert "ERLMCP_SKIP_HANDOVER=1" in text
    code, text, _ = scale("3", 5, status(5), status(3), handover=1, ERLMCP_SKIP_HANDOVER="1")
    assert code == 0, text
    _, text, _ = scale("5", 3, status(3), status(5))
    assert "hand-over" not in text


def test_leftover_voters():
    """three pods with five voters are a failure, although spec.replicas is as requested"""
    for argument in ("3", "--wait"):
        code, text, _ = scale(argument, 3, status(5, down=(3, 4)))
        assert code == 1 and "erlmcp-3 down, erlmcp-4 down" in text, text


def test_refusals():
    """scale.sh changes nothing if a remaining member is down, too few would remain, or Helm owns the replicas"""
    code, text, changes = scale("3", 5, status(5, down=(1,)))
    assert code == 1 and "erlmcp-1 down" in text and not changes, text
    code, text, changes = scale("3", 7, status(7))
    assert code == 1 and "Scale to 4 first" in text and not changes, text
    code, text, changes = scale("5", 3, status(3), release="gw")
    assert code == 1 and "helm upgrade gw" in text and "--set" not in text and not changes, text


def test_usage():
    """an invalid member count is rejected with a usage message"""
    for wrong in ("", "0", "2", "12", "many"):
        done = subprocess.run(["sh", SCALE, wrong], capture_output=True, text=True, check=False)
        assert done.returncode == 64 and "usage" in done.stderr, wrong


def member(directory, verb, number, **variables):
    (directory / "member.sh").write_text(MEMBER.read_text().replace("/tmp/", f"{directory}/"))
    return run(
        directory,
        "member.sh",
        verb,
        POD_NAME=f"erlmcp-{number}",
        ERLMCP_DATA_DIR="data",
        ERLMCP_NODE_NAME=f"erlmcp@erlmcp-{number}.x",
        **variables,
    )


def test_stop():
    """only additional pods leave the cluster: after draining, and again if the change is rejected"""
    for number, expected in (
        (2, ["may-stop --wait 30", "drain --no-wait"]),
        (3, ["drain --no-wait", "drain", *["cluster leave --temporary"] * 2]),
    ):
        with stubs(
            erlmcp_admin='[ "$1" != cluster ] || [ "$(grep -c leave calls)" = 2 ]'
        ) as directory:
            _, _, calls = member(directory, "stop", number)
        assert [
            call.split(" ", 1)[1] for call in calls if call.startswith("erlmcp-admin")
        ] == expected, calls


def test_stop_of_an_earlier_release():
    """a pod that gets this script during an upgrade still leaves"""
    with stubs(erlmcp_admin='[ "${3-}" != --temporary ] || exit 64') as directory:
        _, _, calls = member(directory, "stop", 3)
    assert calls[-1] == "erlmcp-admin cluster leave", calls


def test_rejoin():
    """an additional pod that was removed joins again with an empty disk, but keeps it after a fault"""
    with stubs(
        erlmcp='echo "join=$ERLMCP_JOIN"; mkdir data 2>/dev/null && exit 74 || exit 77'
    ) as directory:
        (directory / "data").mkdir()
        code, text, _ = member(directory, "run", 3)
        assert (code, text) == (74, "join=voter\n" * 2), text
        assert (directory / "data").exists() and (directory / "data.removed").exists()


def test_second_bootstrap():
    """an empty pod 0 does not bootstrap if an additional pod belongs to a cluster, but does if that pod is empty too"""
    for term, expected in ((12, "join=voter\n"), (0, "join=\n")):
        with stubs(
            erlmcp='echo "join=${ERLMCP_JOIN:-}"',
            sleep="false",
            erlmcp_admin=f"""[ $2 = erlmcp@erlmcp-4.x ] && echo '{{"term":{term}}}'""",
        ) as directory:
            _, text, _ = member(directory, "run", 0)
        assert text.endswith(expected), text


def test_deleted_pods():
    """permanent members bootstrap, and remove only additional members whose pods no longer exist"""
    # erlmcp-3 is partitioned, DNS does not respond for erlmcp-5, and erlmcp-1 and erlmcp-4 are deleted.
    # The last member belongs to another domain.
    members = status(7, down=(1, 3, 4, 5, 6)).replace("erlmcp-6.x", "erlmcp-4.elsewhere")
    with stubs(
        erlmcp='echo "join=${ERLMCP_JOIN:-}"',
        sleep='[ "$(grep -c ^sleep calls)" = 1 ]',
        erlmcp_admin=f"[ $1 != status ] || echo '{members}'",
        nslookup="case $1 in erlmcp-[03].*) echo Name: $1 ;; erlmcp-[14].*) echo NXDOMAIN ;; esac",
    ) as directory:
        _, text, calls = member(directory, "run", 0)
    assert text == "join=\n", text
    assert [call for call in calls if "leave" in call] == [
        "erlmcp-admin cluster leave --temporary erlmcp@erlmcp-4.x"
    ], calls


def test_refused_restore_reads_its_input():
    """a refused restore consumes the backup, so that its sender is not left blocked"""
    with stubs() as directory:
        code, text, _ = run(
            directory,
            "-c",
            '(head -c 1M /dev/zero && echo sent >&2) | sh "$0" restore',
            MEMBER,
            POD_NAME="erlmcp-1",
            ERLMCP_DATA_DIR="data",
        )
    assert code == 1 and "only pod 0" in text and "sent" in text, text


def test_reset():
    """a reset empties a pod only if it next starts with awaitRestore, and deletes nothing"""
    for number in 1, 3:
        with stubs(erlmcp="ls data 2>/dev/null; true", sleep="false") as directory:
            (directory / "data").mkdir()
            (directory / "data/identity").touch()
            assert member(directory, "reset", number)[0] == 0
            assert member(directory, "run", number)[1] == "identity\n"
            assert member(directory, "run", number, ERLMCP_JOIN="voter")[1] == "identity\n"
            member(directory, "reset", number)
            assert member(directory, "run", number, ERLMCP_JOIN="voter")[1] == ""
            assert list(directory.glob("data.aside-*/data/identity"))


def backup_pod(directory, *arguments, keep=48):
    return run(
        directory,
        *arguments,
        TMPDIR=str(directory),
        BACKUP_DIRECTORY=f"{directory}/backups",
        BACKUP_COOKIE_FILE="calls",
        BACKUP_KEEP=str(keep),
        ERLMCP_SEED_NODES="erlmcp@erlmcp-0.x",
    )


def test_backups_fit_their_volume():
    """the newest backups that fit into half of the volume are kept, and those of other clusters"""
    for keep, volume_kib, n_kept in (48, 100, 5), (2, 100, 2), (48, 7, 3), (48, 1, 1), (48, "", 5):
        with stubs(
            erlmcp_admin='[ "$2" != fetch ] || { head -c 1024 /dev/zero >"$3"; echo cluster a; }',
            df=f"echo heading; echo device {volume_kib}",
        ) as directory:
            (directory / "backups").mkdir()
            older = [directory / f"backups/{year}-a.backup" for year in range(2004, 2000, -1)]
            other = directory / "backups/2000-b.backup"
            for path in *older, other:
                path.write_bytes(bytes(1024))
            code, text, _ = backup_pod(directory, BACKUP, "now", keep=keep)
            assert code == 0, text
            expected = {pathlib.Path(text.strip()), *older[: n_kept - 1], other}
            assert set(directory.glob("backups/*.backup")) == expected


def test_archive_has_pods_that_are_away():
    """a pod that was no member at a backup contributes its packs from the backup before"""
    lists = {(1, 0): "old", (1, 3): "older", (2, 3): "away", (3, 0): "own", (4, 0): "later"}
    with stubs() as directory:
        packs = directory / "backups/a.packs"
        packs.mkdir(parents=True)
        for (time, pod), pack in lists.items():
            (packs.parent / f"{time}-a.backup").touch()
            (packs / f"{time}-a.backup.erlmcp@erlmcp-{pod}.x.list").write_text(f"\n{pack}.pack\n")
            (packs / f"{pack}.pack").touch()
        code, text, _ = backup_pod(directory, "-c", 'sh "$0" files 3-a.backup >files.tar', BACKUP)
        assert code == 0, text
        with tarfile.open(directory / "files.tar") as archive:
            names = {name for name in archive.getnames() if name.endswith((".pack", ".backup"))}
    assert names == {"3-a.backup", "4-a.backup", "a.packs/own.pack", "a.packs/away.pack"}


def test_finish_without_previous_cookie():
    """`finish` restarts members that still accept an old cookie, and otherwise says that it changed nothing"""
    for accepted in ("old", ""):
        with stubs(
            kubectl=f"""case $* in
*secretKeyRef*) echo existing ;;
*data.cookie*) echo current ;;
*spec.replicas*) echo 3 ;;
*exec*) echo current:; grep -q 'rollout restart' calls || echo {accepted} ;;
esac"""
        ) as directory:
            code, text, calls = run(directory, ROTATE, "finish")
        assert code == 0 and any("rollout restart" in call for call in calls) == bool(
            accepted
        ), calls
        assert ("Nothing was changed" in text) != bool(accepted), text


def test_overwritten_cookie():
    """a rotation changes nothing if the secret has lost the members' cookie, because a restarted pod could not rejoin"""
    for verb in ("start", "finish"):
        with stubs(
            kubectl="""case $* in
*secretKeyRef*) echo existing ;;
*data.cookie*) echo new ;;
*spec.replicas*) echo 3 ;;
*exec*) echo old: ;;
esac"""
        ) as directory:
            code, text, calls = run(directory, ROTATE, verb)
        assert code == 1 and "key previous, delete any pod" in text, text
        assert not any("patch" in call or "rollout restart" in call for call in calls), calls
