"""A rollout of an image that lacks the upstreams' program."""

import json
import os

import images
from cluster import HERE, WAIT_S, wait_for
from host import previous_tree
from release import CHART, Clients, Release, image_values, is_ready, upstream
from scenarios import follow_guide

SERVER = "/usr/bin/test-server"
UPSTREAMS = {
    name: {**upstream(0, state), "command": SERVER, "args": []}
    for name, state in (("v1", "session"), ("v2", "shared"))
}


def image_with_server(cluster, name, base, source):
    """Load an image that has the upstreams' program, as the Node.js image has npx. Return its Helm values.

    base is the function of images.py that assembles the rest from the directory `source`.
    """

    def assemble(root, directory):
        config = base(root, directory)
        root.file(SERVER, str(HERE / "upstream.sh"), 0o755)
        return config

    images.IMAGES[name] = assemble
    cluster.load(images.write(name, source, cluster.directory))
    return image_values(name)


def upgrade(release, image, seconds):
    return release.cluster.run(
        "helm",
        "upgrade",
        "erlmcp",
        CHART,
        "-n",
        release.namespace,
        "--reset-then-reuse-values",
        "-f",
        "-",
        "--wait",
        f"--timeout={seconds}s",
        stdin=json.dumps({"image": image}),
        check=False,
    )


def ready_pods(release):
    return sorted(name for name, pod in release.pods().items() if is_ready(pod))


def wait_held(release, pod):
    wait_for(
        lambda: release.status(pod).get("health", {}).get("reason") == "upstream_missing",
        f"{pod} is held back",
    )


def roll_out_wrong_image(release, clients):
    before = {name: pod["metadata"]["uid"] for name, pod in release.pods().items()}
    clients.wait_served()
    # The time is enough for a rollout that is not stopped to reach the second pod.
    assert upgrade(release, image_values("erlmcp"), 60).returncode != 0
    wait_held(release, "erlmcp-2")
    assert ready_pods(release) == ["erlmcp-0", "erlmcp-1"]
    assert [
        name for name, pod in release.pods().items() if pod["metadata"]["uid"] != before[name]
    ] == ["erlmcp-2"]
    clients.wait_served()


def test_wrong_image_after_previous_release(site):
    """an upgrade from the previous release to a wrong image stops at the first pod, and the guide rolls it back"""
    tree = previous_tree(installable=True)
    release = Release(site.cluster, "test-rolled-back", site.settings)
    image = image_with_server(site.cluster, "previous-with-server", images.previous, tree)
    release.install(
        image=image,
        upstreams=UPSTREAMS,
        minReadySeconds=2,
        chart=tree / "deploy" / "helm" / "erlmcp",
    )
    release.wait_ready()
    with Clients(site.cluster, "load", release.proxied, release.direct) as clients:
        roll_out_wrong_image(release, clients)
        _, output = follow_guide(release, "A bad rollout")
        print(output)
        assert "works on erlmcp@erlmcp-" in output and "test-server" in output
        release.wait_ready()
        clients.wait_served()
    assert not (failed := clients.check("wrong image, rolled back")), failed
    release.remove()


def test_wrong_image_and_lost_pod(site):
    """service continues if a healthy pod is deleted during a stopped rollout, and a corrected upgrade repairs both"""
    release = Release(site.cluster, "test-corrected", site.settings)
    image = image_with_server(site.cluster, "with-server", images.erlmcp, os.environ["LAB_BUILD"])
    release.install(image=image, upstreams=UPSTREAMS, minReadySeconds=2)
    release.wait_ready()
    with Clients(site.cluster, "load", release.proxied, release.direct) as clients:
        roll_out_wrong_image(release, clients)
        release.kubectl("delete", "pod", "erlmcp-1")
        wait_held(release, "erlmcp-1")  # Kubernetes recreates it with the wrong image
        assert ready_pods(release) == ["erlmcp-0"]
        clients.wait_served()
        done = upgrade(release, image, WAIT_S)
        assert done.returncode == 0, done.stderr
        release.wait_ready()
        clients.wait_served()
    assert not (failed := clients.check("wrong image, corrected")), failed
    release.remove()
