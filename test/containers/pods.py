"""Runs the StatefulSet of deploy/kubernetes as containers, emulating kubelet and the controller.

    Pods(DIRECTORY, OVERLAY)        keeps its state in DIRECTORY, shared with the fake `kubectl` there

Security context, command, environment, volumes, probes, hooks and DNS names come from the manifests.
Unsupported fields are rejected, so that none is silently ignored.
"""

import json
import os
import re
import subprocess
import sys
import time

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.append(os.path.join(TOP, "test", "deploy"))

from policies import Policies  # noqa: E402 (needs sys.path)

NETWORK = "erlmcp-pods"
SUBNET = "10.177.77"
COOKIE = "a-cookie-of-the-test-for-pods"
READY_MAX_S = 120
# Scheduling and service account fields have no container equivalent.
IGNORED_FIELDS = {"affinity", "topologySpreadConstraints", "serviceAccountName", "automountServiceAccountToken"}
POD = IGNORED_FIELDS | {"containers", "volumes", "securityContext", "terminationGracePeriodSeconds"}
POD_SECURITY = {"runAsNonRoot", "runAsUser", "runAsGroup", "fsGroup", "fsGroupChangePolicy", "seccompProfile", "sysctls"}
CONTAINER = {"name", "image", "imagePullPolicy", "command", "env", "envFrom", "ports", "startupProbe", "livenessProbe",
             "readinessProbe", "lifecycle", "resources", "securityContext", "volumeMounts"}
SECURITY = {"allowPrivilegeEscalation", "readOnlyRootFilesystem", "capabilities"}


def docker(*words, check=True, timeout=240):
    done = subprocess.run(["docker", *words], capture_output=True, text=True, check=False, timeout=timeout)
    assert done.returncode == 0 or not check, (words, done.stdout, done.stderr)
    return done


def check_fields(value, keys):
    assert set(value) <= keys, f"unsupported manifest fields: {set(value) - keys}"
    return value


def render(overlay):
    import manifests  # deferred: loading the schemas takes a second, and `kubectl exec` does not need them
    return manifests.render(os.path.join(manifests.KUBERNETES, "overlays", overlay))


class Pods:
    """Emulated pods. `host` is a PID in the engine's network namespace, or None to disable network policies."""

    def __init__(self, directory, overlay, image=None, network=NETWORK, host=None):
        self.path = os.path.join(directory, "pods.json")
        if not os.path.exists(self.path):
            self.save({"overlay": overlay, "image": image, "network": network, "host": host, "replicas": None, "env": {},
                       "pods": {}, "given": 1, "policies": {}})
        with open(self.path, encoding="utf-8") as file:
            self.state = json.load(file)
        self.objects = render(self.state["overlay"])
        self.set = self.find("StatefulSet", "erlmcp")["spec"]
        self.spec = check_fields(self.set["template"]["spec"], POD)
        self.container = check_fields(self.spec["containers"][0], CONTAINER)
        self.space = self.find("StatefulSet", "erlmcp")["metadata"]["namespace"]
        self.objects += self.state["policies"].values()
        self.policies = Policies(self.objects, self.state["host"]) if self.state["host"] else None

    def save(self, state):
        with open(self.path, "w", encoding="utf-8") as file:
            json.dump(state, file)

    def find(self, kind, name):
        return next(one for one in self.objects if one["kind"] == kind and one["metadata"]["name"] == name)

    def replicas(self):
        return self.state["replicas"] or self.set["replicas"]

    # Container options

    def environment(self, pod):
        found = {}
        for source in self.container["envFrom"]:
            if "configMapRef" in source:
                found.update(self.find("ConfigMap", source["configMapRef"]["name"])["data"])
            else:
                assert source["secretRef"]["optional"]  # the secret does not exist
        for one in self.container["env"]:
            origin = one.get("valueFrom", {})
            if "fieldRef" in origin:
                found[one["name"]] = {"metadata.name": pod}[origin["fieldRef"]["fieldPath"]]
            elif origin:
                found[one["name"]] = {"erlmcp-cookie": COOKIE}[origin["secretKeyRef"]["name"]]
            else:
                found[one["name"]] = re.sub(r"\$\((\w+)\)", lambda name: found[name.group(1)], one["value"])
        return {**found, **self.state["env"]}

    def security(self):
        pod = check_fields(self.spec["securityContext"], POD_SECURITY)
        own = check_fields(self.container["securityContext"], SECURITY)
        assert pod["runAsUser"] != 0 and pod["seccompProfile"] == {"type": "RuntimeDefault"}
        assert own["readOnlyRootFilesystem"] and not own["allowPrivilegeEscalation"]
        words = ["--read-only", "--security-opt", "no-new-privileges", "--user", f"{pod['runAsUser']}:{pod['runAsGroup']}",
                 "--group-add", str(pod["fsGroup"])]
        for name in own["capabilities"]["drop"]:
            words += ["--cap-drop", name]
        for one in pod["sysctls"]:
            words += ["--sysctl", f"{one['name']}={one['value']}"]
        return words

    def volumes(self, pod):
        """Create volumes owned by root and the pod's group, as kubelet does. Return the docker arguments."""
        words = []
        claims = {one["metadata"]["name"] for one in self.set["volumeClaimTemplates"]}
        maps = {one["name"]: one["configMap"]["name"] for one in self.spec["volumes"] if "configMap" in one}
        for mount in self.container["volumeMounts"]:
            if mount["name"] in maps:
                words += ["-v", f"{self.files(maps[mount['name']])}:{mount['mountPath']}:ro"]
                continue
            name = f"{mount['name']}-{pod}"
            if mount["name"] not in claims:
                docker("volume", "rm", "-f", name)
            if docker("volume", "inspect", name, check=False).returncode != 0:
                docker("volume", "create", name)
                docker("run", "--rm", "--user", "0", "-v", f"{name}:/volume", "--entrypoint", "/bin/sh", self.state["image"],
                       "-c", f"chown 0:{self.spec['securityContext']['fsGroup']} /volume; chmod 2775 /volume")
            words += ["-v", f"{name}:{mount['mountPath']}"]
        return words

    def files(self, name):
        """Write a ConfigMap's files to a directory and return its path."""
        directory = os.path.join(os.path.dirname(self.path), name)
        os.makedirs(directory, exist_ok=True)
        for key, text in self.find("ConfigMap", name)["data"].items():
            with open(os.path.join(directory, key), "w", encoding="utf-8") as file:
                file.write(text)
        return directory

    # Pods

    def allocate_address(self, pod, labels, space):
        """Allocate a new address and apply the policies to it before the pod starts. Return the docker arguments."""
        if not self.policies:
            return []
        self.state["given"] += 1
        address = f"{SUBNET}.{self.state['given']}"
        self.state["pods"][pod] = {"address": address, "labels": labels, "space": space}
        self.save(self.state)
        self.check_refused()
        self.policies.apply(list(self.state["pods"].values()))
        return ["--ip", address]

    def refused(self):
        """Return (address, port) of the connections to pods that were blocked since the last pod start."""
        here = {one["address"] for one in self.state["pods"].values()}
        found = self.policies.refused() if self.policies and self.state["given"] > 2 else set()
        return {(address, port) for address, port in found if address in here}  # ignore deleted pods

    def check_refused(self):
        """Assert that the policies blocked no traffic between members."""
        assert not self.refused(), f"the network policies blocked {self.refused()}"

    def start(self, pod):
        service = self.set["serviceName"]
        address = self.allocate_address(pod, self.set["template"]["metadata"]["labels"], self.space)
        words = ["run", "-d", "--name", pod, "--hostname", pod, "--network", self.state["network"], *address,
                 "--network-alias", f"{pod}.{service}.{self.space}.svc.cluster.local"]
        for name, value in self.environment(pod).items():
            words += ["-e", f"{name}={value}"]
        program, *arguments = self.container["command"]
        docker(*words, *self.security(), *self.volumes(pod), "--entrypoint", program, self.state["image"], *arguments)

    def stop(self, pod):
        """Terminate a pod as kubelet does: preStop hook, SIGTERM, and SIGKILL after the grace period."""
        grace = self.spec["terminationGracePeriodSeconds"]
        begin = time.monotonic()
        docker("exec", pod, *self.container["lifecycle"]["preStop"]["exec"]["command"], check=False)
        left = grace - (time.monotonic() - begin)
        assert left > 0, "the preStop hook exceeded the grace period"
        docker("stop", "-t", str(int(left)), pod)
        docker("rm", pod)

    def probe(self, pod, which):
        """Return whether a probe from the manifest succeeds."""
        request = self.container[f"{which}Probe"]["httpGet"]
        port = next(one["containerPort"] for one in self.container["ports"] if one["name"] == request["port"])
        return docker("exec", pod, "wget", "-q", "-O", "/dev/null", f"http://{pod}:{port}{request['path']}",
                      check=False).returncode == 0

    def names(self):
        return [f"erlmcp-{number}" for number in range(self.replicas())]

    def wait_ready(self, *pods):
        end = time.monotonic() + READY_MAX_S
        for pod in pods or self.names():
            while not self.probe(pod, "readiness"):
                assert time.monotonic() < end, f"{pod} is not ready: {docker('logs', '--tail', '5', pod).stdout}"
                time.sleep(0.2)

    def remove(self):
        """Remove all pods and their volumes."""
        for pod in self.names():
            docker("rm", "-f", pod, check=False)
            for mount in self.container["volumeMounts"]:
                docker("volume", "rm", "-f", f"{mount['name']}-{pod}", check=False)

    def scale(self, replicas):
        before = self.names()
        self.state["replicas"] = replicas
        self.save(self.state)
        for pod in self.names()[len(before):]:
            self.start(pod)
        for pod in reversed(before[replicas:]):
            self.stop(pod)

    def update(self, **env):
        """Perform a rolling update in descending ordinal order, waiting for readiness after each pod."""
        self.state["env"].update(env)
        self.save(self.state)
        for pod in reversed(self.names()):
            self.stop(pod)
            self.start(pod)
            self.wait_ready()


def change_policies(directory, change):
    """Modify the network policies and apply them immediately."""
    pods = Pods(directory, None)
    change(pods.state["policies"])
    pods.save(pods.state)
    pods = Pods(directory, None)
    if pods.policies:
        pods.policies.apply(list(pods.state["pods"].values()))


def show_policies(pods, as_yaml):
    import yaml
    found = [one for one in pods.objects if one["kind"] == "NetworkPolicy"]
    print(yaml.safe_dump_all(found) if as_yaml else "\n".join(one["metadata"]["name"] for one in found))


def kubectl(directory, words):
    """Emulate the kubectl commands that scale.sh and RB-010 use."""
    if words == ["apply", "-f", "-"]:
        import yaml
        policy = yaml.safe_load(sys.stdin)
        assert policy["kind"] == "NetworkPolicy", policy
        change_policies(directory, lambda all_: all_.update({policy["metadata"]["name"]: policy}))
        return
    space = words.index("-n")
    del words[space:space + 2]
    if words[0] == "exec":
        sys.exit(subprocess.run(["docker", "exec", words[1], *words[3:]], check=False).returncode)
    pods = Pods(directory, None)
    if words[:2] == ["get", "networkpolicies"]:
        show_policies(pods, "yaml" in words)
    elif words[:2] == ["describe", "pod"]:
        print(docker("inspect", words[2]).stdout)
    elif words[:2] == ["delete", "networkpolicy"]:
        change_policies(directory, lambda all_: all_.pop(words[2]))
    elif words[0] == "get":
        print(pods.replicas())
    elif words[0] == "scale":
        pods.scale(int(words[3].partition("=")[2]))
    elif words[0] == "set":
        pods.update(**dict(word.split("=", 1) for word in words[3:]))
    elif words[:2] == ["delete", "pvc"]:
        docker("volume", "rm", words[2])
    else:
        assert words[0] in ("wait", "rollout"), words  # nothing to wait for: scale and set are synchronous


if __name__ == "__main__":
    kubectl(sys.argv[1], sys.argv[2:])
