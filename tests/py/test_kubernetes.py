"""docs/kubernetes.yaml is such as Kubernetes takes, and fits the server and itself."""

import os
import re
import unittest

import kubernetes_validate
import manifest
from pods import Pods, can_have_own_hosts

# The oldest version that the file is for, and the newest whose schemas are here.
VERSIONS = ["1.28", kubernetes_validate.latest_version()]


def settings():
    """Names of all settings, and their defaults where these are plain."""
    rows = re.findall(r"^\| <a id=\S+</a>`(\w+)`.*?\| (.*?) \|", (manifest.ROOT / "docs/settings.md").read_text(), re.M)
    return dict(rows)


def default(name):
    """The number that `run` takes if nothing is set."""
    return int(re.findall(r"`(\d+)`", settings()[name])[-1])


class Manifest(unittest.TestCase):
    """It can be applied as it is."""

    def test_each_object_fits_the_schemas_of_kubernetes(self):
        for version in VERSIONS:
            for document in manifest.documents():
                with self.subTest(version=version, kind=document["kind"], name=document["metadata"]["name"]):
                    kubernetes_validate.validate(document, version, strict=True)

    def test_a_misspelt_field_is_refused(self):
        document = manifest.named("StatefulSet")
        document["spec"]["template"]["spec"]["terminationGracePeriod"] = 30
        with self.assertRaises(kubernetes_validate.ValidationError):
            kubernetes_validate.validate(document, VERSIONS[0], strict=True)

    def test_each_variable_is_a_setting(self):
        known = settings()
        self.assertGreater(len(known), 40, "the table is where this test looks for it")
        self.assertEqual([it["name"] for it in manifest.container()["env"] if it["name"] not in known], [])

    def test_ports_agree(self):
        ports = {it["name"]: it["containerPort"] for it in manifest.container()["ports"]}
        self.assertEqual(ports, {"http": default("PORT"), "peers": default("PORT") + 10000})
        for document in manifest.documents():
            if document["kind"] == "Service":
                for port in document["spec"]["ports"]:
                    self.assertEqual(port["port"], ports[port["targetPort"]], document["metadata"]["name"])
        rules = manifest.named("NetworkPolicy")["spec"]["ingress"]
        self.assertEqual({port["port"] for rule in rules for port in rule["ports"]}, set(ports))
        probes = [value["httpGet"] for key, value in manifest.container().items() if key.endswith("Probe")]
        self.assertEqual([it["port"] for it in probes], ["http"] * 3)

    def test_peers_are_the_pods(self):
        service = manifest.named("StatefulSet")["spec"]["serviceName"]
        self.assertEqual(manifest.named("Service", service)["spec"]["clusterIP"], "None")
        for number, name in manifest.pods().items():
            environment = manifest.environment(number)
            self.assertEqual(environment["PEERS"], manifest.peers())
            self.assertEqual(environment["CLUSTER_INSTANCE_HOST"], f"{name}.{service}")

    def test_all_that_select_pods_select_these(self):
        spec = manifest.named("StatefulSet")["spec"]
        labels = spec["template"]["metadata"]["labels"]
        selectors = [it["spec"]["selector"] for it in manifest.documents() if "selector" in it["spec"]]
        selectors += [manifest.named("NetworkPolicy")["spec"]["podSelector"]]
        selectors += [it["labelSelector"] for it in spec["template"]["spec"]["topologySpreadConstraints"]]
        apart = spec["template"]["spec"]["affinity"]["podAntiAffinity"]
        terms = [it["podAffinityTerm"] for it in apart["preferredDuringSchedulingIgnoredDuringExecution"]]
        selectors += [it["labelSelector"] for it in terms]
        self.assertEqual([it for it in selectors if it.get("matchLabels", it) != labels], [])

    def test_a_node_has_time_to_make_way(self):
        spec = manifest.named("StatefulSet")["spec"]["template"]["spec"]
        needed = max(15, default("DRAIN_NOTICE") + default("DRAIN_PERIOD") + 10)
        self.assertGreater(spec["terminationGracePeriodSeconds"], needed)


@unittest.skipUnless(os.environ.get("SERVERV2_BIN"), "SERVERV2_BIN names no server to start as pods")
@unittest.skipUnless(can_have_own_hosts(), "NOT RUN: this machine lets no process have its own /etc/hosts")
class Cluster(unittest.TestCase):
    """Servers with the variables of the file, asked as its probes ask."""

    def setUp(self):
        self.pods = Pods()
        self.addCleanup(self.pods.stop)

    def form(self):
        """Starts all of them."""
        self.pods.start(1)
        # It lives, but is not ready before the others are there.
        self.pods.until(1, "startupProbe", 200)
        self.assertEqual(self.pods.probe(1, "readinessProbe"), 503)
        for number in (2, 3):
            self.pods.start(number)
        self.ready(1, 2, 3)

    def ready(self, *numbers):
        """Waits until they take players."""
        for number in numbers:
            self.pods.until(number, "readinessProbe", 200)

    def test_a_pod_that_comes_back_with_another_address_is_found_by_its_name(self):
        self.form()
        # Each one, and so the leader, too: in the end all are elsewhere.
        for number in (3, 2, 1):
            self.assertEqual(self.pods.end(number), 0)
            self.pods.move(number)
            self.pods.start(number)
            self.ready(number)
        self.pods.run(2, "serverv2", "cluster", "status", wanted=lambda status: status.count(" live ") == 3)

    def test_it_grows_as_the_page_on_deployment_says(self):
        self.form()
        more = {"PEERS": manifest.peers(5)}
        for number in (4, 5):
            self.pods.start(number, **more)
        for number in (4, 5):
            self.pods.until(number, "livenessProbe", 200)
            address = f"{number}=serverv2-{number}.serverv2-nodes:18102"
            self.pods.run(1, "serverv2", "cluster", "add", address)
            self.pods.run(1, "serverv2", "cluster", "promote", str(number))
            self.ready(number)
        # Then Kubernetes restarts the others with the new variables.
        for number in (3, 2, 1):
            self.pods.end(number)
            self.pods.start(number, **more)
            self.ready(number)
        self.pods.run(5, "serverv2", "cluster", "status", wanted=lambda status: status.count(" live ") == 5)


if __name__ == "__main__":
    unittest.main()
