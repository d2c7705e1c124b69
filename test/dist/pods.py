#!/usr/bin/python3
"""pods.py PROGRAM HELM runs the pods of the Helm chart without Kubernetes. ONLY=cache in the environment chooses tests by name.

A pod is a process with the rendered command, environment and user. It has a network namespace with a new address for each start, and a
root directory that holds only what the image and its volumes hold. A shared /etc/hosts stands in for DNS. The script enters private
namespaces first, so nothing stays behind. It needs root, redis-cli, openssl, age and python3-yaml, and a program built without cgo.
"""
import http.server
import itertools
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import threading
import time

import yaml

if len(sys.argv) == 3:
    with tempfile.TemporaryDirectory() as scratch:
        sys.exit(subprocess.call(["unshare", "--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child", sys.executable,
                                  *sys.argv, scratch]))

HELM, WORK = sys.argv[2], pathlib.Path(sys.argv[3])
DIST = pathlib.Path(__file__).resolve().parents[2] / "dist"
ENTRYPOINT = json.loads(re.findall(r"^ENTRYPOINT (.*)", (DIST / "container/Containerfile").read_text(), re.M)[-1])
HOSTS, TLS, PROGRAM = WORK / "hosts", WORK / "tls", WORK / "redoubt"
TIMEOUT = 90  # seconds for any one thing to happen

secrets = {"password": {"password": '--an "awkward" $(POD) pass\\word'},
           "s3": {"AWS_ACCESS_KEY_ID": "the-access-key", "AWS_SECRET_ACCESS_KEY": "the-secret-key"}}
numbers = itertools.count(2)
running = {}  # Pod by name
cached_ips = {}  # by the name of a pod: what a nameserver's cache still answers
keys = 0  # written so far


def run(*args, **options):
    return subprocess.run([str(a) for a in args], check=True, capture_output=True, text=True, **options).stdout


def example(page, prefix):
    """Returns a page's text from the line that begins with the prefix to the end of its block."""
    return re.search(f"^({re.escape(prefix)}.*?)^```", (DIST.parent / "docs" / page).read_text(), re.M | re.S)[1]


def until(what, condition):
    end = time.monotonic() + TIMEOUT
    while not condition():
        if time.monotonic() > end:
            for log in sorted(WORK.glob("*.log")):
                print(log.name, *log.read_text().splitlines()[-8:], sep="\n    ")
            sys.exit("timed out: " + what)
        time.sleep(0.5)


def render(**values):
    values = {"auth": {"secretName": "password"}, "config": {"ballast-size": 1000000, "notify-keyspace-events": "K$"}} | values
    text = run(HELM, "template", "db", DIST / "helm/redoubt", "--namespace", "test", "--kubeconfig", WORK / "kubeconfig", "-f", "-",
               input=json.dumps(values), env={"HOME": str(WORK)})
    return [o for o in yaml.safe_load_all(text) if o]


def publish_names():
    HOSTS.write_text("127.0.0.1 localhost\n" + "".join(f"{cached_ips.get(p.name, p.ip)} {p.host}\n" for p in running.values()))


class Pod:
    def __init__(self, name, spec, service):
        self.name, self.spec, self.service, self.host = name, spec, service, f"{name}.{service}.test.svc.cluster.local"
        self.container, self.root = spec["containers"][0], WORK / name
        self.tls = any(v["name"] == "tls" for v in spec.get("volumes", []))
        number = next(numbers)
        self.ip, namespace = f"10.0.0.{number}", f"pod{number}"
        run("sh", "-ec", f"""ip netns add {namespace}; ip link add {namespace} type veth peer name eth0 netns {namespace}
            ip link set {namespace} master bridge0 up; ip -n {namespace} link set lo up
            ip -n {namespace} addr add {self.ip}/24 dev eth0; ip -n {namespace} link set eth0 up""")
        self.namespace = namespace
        if not self.root.exists():
            self.make_root()
        running[name] = self
        publish_names()
        self.start()

    def make_root(self):
        group = self.spec["securityContext"]["fsGroup"]
        for folder in "etc", "proc":
            (self.root / folder).mkdir(parents=True)
        os.link(PROGRAM, self.root / "redoubt")
        os.link(HOSTS, self.root / "etc/hosts")
        run("mount", "-t", "proc", "proc", self.root / "proc")
        containers = [*self.spec.get("initContainers", []), self.container]
        for mount in {m["name"]: m for c in containers for m in c.get("volumeMounts", [])}.values():
            path = self.root / mount["mountPath"][1:]
            volume = next((v for v in self.spec.get("volumes", []) if v["name"] == mount["name"]), None)
            run("install", "-d", "-g", group, "-m", "755" if volume and "emptyDir" not in volume else "2775", path)
            if volume and "secret" in volume:
                files = (WORK / volume["secret"]["secretName"]).iterdir()
                run("install", "-g", group, "-m", f"{volume['secret']['defaultMode']:o}", *files, path)
            elif volume and "hostPath" in volume:
                run("mount", "--bind", volume["hostPath"]["path"], path)
            else:
                (path / "lost+found").mkdir()

    def start(self):
        """Runs the containers in order. A shell waits for an init container, and is then replaced by the last one."""
        env = self.env = {}
        for source in self.container.get("envFrom", []):
            env |= secrets[source["secretRef"]["name"]]
        for variable in self.container["env"]:
            ref = variable["valueFrom"].get("secretKeyRef")
            env[variable["name"]] = secrets[ref["name"]][ref["key"]] if ref else self.name
        user = "{runAsUser}:{runAsGroup}".format(**self.spec["securityContext"])
        self.enter = [shutil.which("nsenter"), f"--net=/run/netns/{self.namespace}", shutil.which("chroot"), f"--userspec={user}",
                      str(self.root)]

        def command(container):
            args = [re.sub(r"\$\$|\$\((\w+)\)", lambda m: env[m[1]] if m[1] else "$", a) for a in container["args"]]
            return shlex.join([*self.enter, *ENTRYPOINT, *args])
        script = " && ".join([*map(command, self.spec.get("initContainers", [])), "exec " + command(self.container)])
        with open(WORK / f"{self.name}.log", "a") as log:
            self.process = subprocess.Popen(["/bin/sh", "-c", script], env=env, stdout=log, stderr=log)

    def delete(self, crash=False, volume=False):
        self.process.kill() if crash else self.process.terminate()
        self.process.wait()
        run("ip", "link", "del", self.namespace)
        del running[self.name]
        publish_names()
        if volume:
            run("find", self.root / "data", "-mindepth", "1", "-delete")

    def passes(self, probe):
        request = self.container[probe]["httpGet"]
        port = next(p["containerPort"] for p in self.container["ports"] if p["name"] == request["port"])
        return subprocess.call(["curl", "-sfm5", "--noproxy", "*", "-o/dev/null", f"http://{self.ip}:{port}{request['path']}"]) == 0

    def cli(self, *args, input=None, login=True):
        tls = ["--tls", "--cacert", TLS / "ca.crt", "--cert", TLS / "tls.crt", "--key", TLS / "tls.key"] if self.tls else []
        return subprocess.run(["redis-cli", "-h", self.ip, *tls, *args], input=input, capture_output=True, text=True, timeout=TIMEOUT,
                              env=os.environ | ({"REDISCLI_AUTH": secrets["password"]["password"]} if login else {})).stdout

    def rows(self, *command):
        try:
            return list(json.loads(self.cli("-3", "--json", *command)))
        except ValueError:
            return []


def apply(objects, jobs=True):
    """Does what the controllers do: creates missing pods, replaces changed ones one at a time, and runs Jobs until they succeed."""
    wanted = {f"{o['metadata']['name']}-{i}": (o["spec"]["template"]["spec"], o["spec"]["serviceName"])
              for o in objects if o["kind"] == "StatefulSet" for i in range(o["spec"]["replicas"])}
    for name in running.keys() - wanted.keys():
        running[name].delete(volume=True)
    for name in wanted.keys() - running.keys():
        Pod(name, *wanted[name])
    for o in objects:
        if o["kind"] == "Job" and jobs:
            job = Pod(o["metadata"]["name"], o["spec"]["template"]["spec"], "job")
            until("the Job succeeds", lambda: job.process.wait() == 0 or job.start())
            job.delete()
    await_ready()
    for name in sorted(wanted, reverse=True):
        if running[name].spec != wanted[name][0]:
            running[name].delete()
            Pod(name, *wanted[name])
            await_ready()


def await_ready():
    for pod in running.values():
        until(f"{pod.name} is ready", lambda: pod.passes("readinessProbe"))


def check(step, voters, shards=1):
    """Checks that every group has exactly its pods as voters, and that no key is lost. Then it writes more keys."""
    global keys
    for pod in running.values():
        def complete():
            members = pod.rows("RAFT", "MEMBERS")
            return len(members) == voters and all(m["role"] == "voter" for m in members)
        until(f"{step}: {pod.name} sees {voters} voters", complete)
    entry = running["db-redoubt-s0-0"]
    if shards > 1:
        until(f"{step}: {shards} shards have slots",
              lambda: [s["state"] == "ok" and s["slots"] != "" for s in entry.rows("RAFT", "SHARD", "LIST")] == [True] * shards)
    new = "".join(f"SET key{i} {i}\n" for i in range(keys, keys + 20))
    until(f"{step}: writes succeed", lambda: entry.cli(input=new) == "OK\n" * 20)
    keys += 20
    for pod in running.values():
        until(f"{step}: {pod.name} has all keys",
              lambda: pod.cli(input="".join(f"GET key{i}\n" for i in range(keys))) == "".join(f"{i}\n" for i in range(keys)))
        reply = pod.cli("GET", "key0", login=False)
        assert reply.startswith("NOAUTH"), f"{step}: {pod.name} answers {reply!r} without a login"
    print(f"{time.monotonic() - began:4.0f} s  ok: {step}", flush=True)


def uninstall():
    global keys
    for pod in list(running.values()):
        pod.delete(crash=True)
    for root in WORK.glob("db-*/"):
        run("umount", *(m for m in root.iterdir() if m.is_mount() or m.name == "backups"))
        shutil.rmtree(root)
    keys = 0


class Bucket(http.server.BaseHTTPRequestHandler):
    """Records requests and refuses them. The backup itself has its own tests."""
    requests = []

    def do_GET(self):
        self.requests.append((self.path, self.headers.get("Authorization", "")))
        self.send_error(403)

    do_HEAD = do_PUT = do_GET

    def log_message(self, *_):
        pass


def test_group():
    apply(render(replicas=1))
    check("one replica", 1)
    three = render()
    apply(three)
    check("scaled to three", 3)
    name, command = re.fullmatch(r"kubectl exec (\S+) -- (.*)\n", example("kubernetes.md", "kubectl exec")).groups()
    until(f"{command} works in {name}", lambda: "3 of 3 voters answer" in subprocess.run(
        running[name].enter + command.split(), env=running[name].env, stdout=subprocess.PIPE, text=True).stdout)
    running["db-redoubt-s0-0"].delete(crash=True, volume=True)
    apply(three)
    check("the first pod lost its volume", 3)
    for pod in list(running.values()):
        pod.delete(crash=True)
    first = next(o["spec"] for o in three if o["kind"] == "StatefulSet")
    lone = Pod("db-redoubt-s0-1", first["template"]["spec"], first["serviceName"])
    until("a pod without a quorum is alive", lambda: lone.passes("livenessProbe"))
    assert not lone.passes("readinessProbe")
    apply(three)
    check("all pods crashed and got new addresses", 3)
    apply(render(replicas=5))
    check("scaled to five", 5)
    for name in "db-redoubt-s0-4", "db-redoubt-s0-3":
        assert running["db-redoubt-s0-0"].cli("RAFT", "REMOVE", running[name].host + ":6379") == "OK\n"
    apply(three)
    check("scaled back to three", 3)
    for config, want in ({"maxmemory-policy": "allkeys-lru"}, "allkeys-lru"), ({}, "noeviction"):
        apply(render(config={"ballast-size": 1000000} | config))
        assert want in running["db-redoubt-s0-0"].cli("CONFIG", "GET", "maxmemory-policy"), want
    check("a directive was added and removed", 3)
    secrets["password"]["password"] = "rotated"
    bucket = http.server.ThreadingHTTPServer(("10.0.0.1", 9000), Bucket)
    threading.Thread(target=bucket.serve_forever, daemon=True).start()
    apply(render(backup={"url": "s3://bucket/prefix?region=test&endpoint=http://10.0.0.1:9000", "credentialsSecretName": "s3"}))
    until("the bucket is asked with the access key",
          lambda: any(path.startswith("/bucket") and "the-access-key" in login for path, login in Bucket.requests))
    check("a rolling update with a new password and a backup", 3)


def test_shards():
    values = {"tls": {"secretName": "tls"}}
    apply(render(etcd={"enabled": True}, **values))
    check("a group with TLS", 3)
    out = run("etcdctl", "--endpoints", f"https://{running['db-redoubt-s0-1'].host}:2379", "--cacert", TLS / "ca.crt", "--cert",
              TLS / "tls.crt", "--key", TLS / "tls.key", "--user", "default:" + secrets["password"]["password"], "get", "key7",
              env={"PATH": os.environ["PATH"]})
    assert out == "key7\n7\n", out
    uninstall()
    apply(render(shards=2, **values))
    check("two shards with TLS", 3, 2)
    secrets["password"]["password"] = "rotated again"
    values["config"] = {"ballast-size": 0}
    apply(render(shards=2, **values), jobs=False)
    check("shards with a new password", 3, 2)
    three = render(shards=3, **values)
    apply(three)
    check("a third shard", 3, 3)
    running["db-redoubt-s1-0"].delete(crash=True, volume=True)
    for i in range(3):
        running[f"db-redoubt-s2-{i}"].delete(crash=True)
    apply(three)
    check("a lost volume in one shard, and new addresses in another", 3, 3)
    entry = running["db-redoubt-s0-0"]
    assert entry.cli("RAFT", "SHARD", "REMOVE", running["db-redoubt-s2-0"].host + ":6379") == "OK\n"
    until("the third shard has left", lambda: len(entry.rows("RAFT", "SHARD", "LIST")) == 2)
    apply(render(shards=2, **values))
    check("back to two shards", 3, 2)


def endpoints(objects, service="db-redoubt"):
    """Returns the pods to which the Service sends new connections."""
    selector = next(o["spec"]["selector"] for o in objects if o["kind"] == "Service" and o["metadata"]["name"] == service)
    sets = [o["metadata"]["name"] for o in objects
            if o["kind"] in ("StatefulSet", "DaemonSet") and selector.items() <= o["spec"]["template"]["metadata"]["labels"].items()]
    return [p for p in list(running.values()) if p.name.rpartition("-")[0] in sets and p.passes("readinessProbe")]


def test_cache():
    """Grows a cache as the manual says, while a plain client writes and reads through the Service."""
    values = yaml.safe_load((DIST / "helm/cache.yaml").read_text()) | {"tls": {"secretName": "tls"}}
    values["config"] |= {"ballast-size": 0}
    apply(render(**values))
    check("a cache", 3)
    grown = render(**values | yaml.safe_load(example("kubernetes.md", "shards:")))
    first, used, wrong, done = set(running.values()), set(), [], threading.Event()

    def client():
        previous, count = "", itertools.count()
        while not done.wait(0.1):
            for pod in endpoints(grown):
                n = next(count)
                if (got := pod.cli(input=f"MGET a b\nMSET a {n} b {n}\n")) != f"{previous}\n{previous}\nOK\n":
                    wrong.append((pod.name, got))
                previous = n
                used.add(pod)
    thread = threading.Thread(target=client, daemon=True)
    thread.start()
    second = next(o["spec"] for o in grown if o["kind"] == "StatefulSet" and o["metadata"]["name"] == "db-redoubt-s1")
    new = [Pod(f"db-redoubt-s1-{i}", second["template"]["spec"], second["serviceName"]) for i in range(3)]
    until("the new group has formed", lambda: all(p.cli("DBSIZE") == "0\n" for p in new))
    assert set(endpoints(grown)) <= first, "a group gets clients before it is added"
    apply(grown)
    check("the cache has grown", 3, 2)
    until("the client has used all pods", lambda: used == first | set(new))
    done.set()
    thread.join()
    assert not wrong, wrong[:5]
    for pod in new:
        pod.delete(crash=True, volume=True)
    apply(grown, jobs=False)
    until("the emptied shard serves", lambda: all(p.cli("MSET", "a", "1", "b", "2") == "OK\n" for p in running.values()))


def test_locals():
    """Runs the DaemonSet on two nodes. The certificate names neither address."""
    values = yaml.safe_load((DIST / "helm/cache.yaml").read_text()) | {"tls": {"secretName": "tls"}}
    values["config"] |= {"ballast-size": 0, "replace-lost-voters": 5}
    objects = render(**values | yaml.safe_load(example("local.md", "local:")))
    apply(objects)
    check("a cache", 3)
    voters = set(running.values())
    assert set(endpoints(objects, "db-redoubt-local")) == voters, "the Service does not fall back to the voters"
    spec = next(o["spec"]["template"]["spec"] for o in objects if o["kind"] == "DaemonSet")
    one, other = (Pod(f"db-redoubt-local-{node}", spec, "none") for node in "ab")
    await_ready()
    assert set(endpoints(objects, "db-redoubt-local")) == voters | {one, other} and set(endpoints(objects)) == voters
    assert one.cli("SET", "k", "v") == "OK\n" and other.cli("GET", "k") == "v\n"
    assert other.cli("GET", "k", login=False).startswith("NOAUTH")
    until("all members answer", lambda: [m["heard-ms"] >= 0 for m in one.rows("RAFT", "MEMBERS")] == [True] * 5)
    assert one.rows("RAFT", "ALARM", "LIST") == [] and "refuse" not in (WORK / f"{one.name}.log").read_text()
    for pod in one, other:
        pod.delete(crash=True, volume=True)
    check("the local members have come and gone", 3)


def test_stale_names():
    """Replaces a pod, with and without its volume, while its name keeps leading to its old address."""
    objects = render(tls={"secretName": "tls"})
    apply(objects)
    check("a group", 3)
    for loses_volume in False, True:
        pod = running["db-redoubt-s0-1"]
        cached_ips[pod.name] = pod.ip
        pod.delete(volume=loses_volume)
        apply(objects)
        check("a pod was replaced, and its name is stale", 3)
    cached_ips.clear()


def test_restore():
    global keys
    run("install", "-d", "-m", "777", WORK / "backups", WORK / "key")
    run("age-keygen", "-o", WORK / "key/identity")
    recipient = run("age-keygen", "-y", WORK / "key/identity").strip()
    values = {"shards": 2, "tls": {"secretName": "tls"}, "config": {"ballast-size": 0, "backup-interval": "200ms"},
              "extraVolumes": [{"name": "backups", "hostPath": {"path": str(WORK / "backups")}}],
              "extraVolumeMounts": [{"name": "backups", "mountPath": "/backups"}],
              "backup": {"url": "/backups", "recipients": [recipient]}}
    apply(render(**values))
    check("two shards with an encrypted backup", 3, 2)
    saved, second = keys, int(time.time()) + 1
    until("that second is over", lambda: time.time() > second + 2)
    check("later writes", 3, 2)
    for pod in running.values():
        until(f"{pod.name} has a verified backup", lambda: "backup_status:ok" in pod.cli("INFO", "persistence"))
    until("both shards have uploaded after that second", lambda: len(re.findall(
        "bases", run(PROGRAM, "restore", "--from", WORK / "backups", "--list"))) == 2 and time.time() > second + 4)
    uninstall()
    keys = saved
    restored = render(restore={"url": "/backups", "toTime": second, "identitySecretName": "key"}, **values)
    apply(restored)
    until("the later writes are gone", lambda: running["db-redoubt-s0-0"].cli("DBSIZE") == f"{saved}\n")
    check("both shards started from the backup", 3, 2)
    running["db-redoubt-s1-0"].delete(crash=True, volume=True)
    apply(restored)
    check("a pod that had restored lost its volume", 3, 2)


began = time.monotonic()
os.umask(0o022)
shutil.copy(sys.argv[1], PROGRAM)
(WORK / "kubeconfig").touch(0o600)
publish_names()
TLS.mkdir()
certificate = yaml.safe_load(example("kubernetes.md", "apiVersion: cert-manager"))["spec"]
names = ",".join("DNS:" + name.replace(".default.", ".test.") for name in certificate["dnsNames"])
usages = ",".join(usage.replace(" auth", "Auth") for usage in certificate["usages"])
run("sh", "-ec", f"""mount -t tmpfs none /run; mount --bind {HOSTS} /etc/hosts; ip link set lo up
    ip link add bridge0 address 02:00:00:00:00:01 type bridge; ip addr add 10.0.0.1/24 dev bridge0; ip link set bridge0 up
    new="openssl req -x509 -days 2 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256"
    $new -subj /CN=ca -keyout {WORK}/ca.key -out {TLS}/ca.crt
    $new -subj /CN=member -keyout {TLS}/tls.key -out {TLS}/tls.crt -CA {TLS}/ca.crt -CAkey {WORK}/ca.key \
        -addext basicConstraints=CA:FALSE -addext 'subjectAltName={names}' -addext extendedKeyUsage={usages}""")
for test in test_group, test_shards, test_cache, test_locals, test_stale_names, test_restore:
    if os.environ.get("ONLY", "") in test.__name__:
        test()
        uninstall()
