/**
 * This test runs three servers with the arguments from deploy/statefulset.yaml, each at its own
 * address in an isolated network namespace. A pod's name resolves only once the pod exists, and
 * resolves to a different address after a restart.
 */

import { assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import {
  eventually,
  type Harness,
  type RunningProcess,
  skippedIf,
} from "../../../tools/harness/harness.ts";
import { findProgram } from "../../../tools/harness/programs.ts";

const unshare = findProgram("unshare (as root)", ["unshare"], ["-m", "-p", "-f", "true"]);
const nsenter = findProgram("nsenter");
const ip = findProgram("ip", ["ip"], ["-V"]);
const curl = findProgram("curl");
const YAML = join(import.meta.dirname!, "../../../deploy/statefulset.yaml");
const PODS = [0, 1, 2];
const ADDRESSES = 4;
const NAMESPACE = "queues";
/**
 * Only names that include the Kubernetes namespace resolve, as for a client in another namespace.
 */
const SERVICE = `trilog.${NAMESPACE}.svc`;
const PROBE_PATH = /path: (\/health\S+)/.exec(Deno.readTextFileSync("deploy/statefulset.yaml"))![1];
const withNamespaces = skippedIf([unshare, nsenter, ip, curl].includes(null));

/** A script that sets up the network, in which host names resolve only from the file $1. */
const NETWORK = `
echo 'hosts: files' > "$1.order" && mount --bind "$1.order" /etc/nsswitch.conf || exit
mount --bind "$1" /etc/hosts && ip link set lo up || exit
for host in $(seq ${ADDRESSES}); do ip address add 10.9.0.$host/32 dev lo || exit; done
echo up; exec cat
`;

class Pods {
  private readonly network: RunningProcess;
  private readonly hosts: string;
  private readonly directory: string;
  private readonly addresses = new Map<number, string>();

  constructor(private readonly harness: Harness) {
    this.directory = harness.temporaryDirectory();
    this.hosts = join(this.directory, "hosts");
    Deno.writeTextFileSync(this.hosts, "");
    const token = join(this.directory, "token");
    Deno.writeTextFileSync(token, "a-secret-of-the-cluster", { mode: 0o600 });
    const words = ["-m", "-n", "sh", "-c", NETWORK, "sh", this.hosts];
    this.network = harness.startCommand(unshare!, ...words);
  }

  ready(): Promise<unknown> {
    return this.network.line("stdout", /^up$/);
  }

  /** Starts a program inside the network. */
  run(program: string, ...words: string[]): RunningProcess {
    const { pid } = this.network;
    return this.harness.startCommand(nsenter!, "-t", String(pid), "-m", "-n", program, ...words);
  }

  start(pod: number, host: number): RunningProcess {
    this.addresses.set(pod, `10.9.0.${host}`);
    const args = [...Deno.readTextFileSync(YAML).matchAll(/^ +- (server|--.*)$/gm)]
      .map(([, word]) =>
        word.replace("$(POD)", `trilog-${pod}`).replaceAll("$(NAMESPACE)", NAMESPACE).replace(
          "0.0.0.0",
          this.addresses.get(pod)!,
        )
          .replace("/var/lib/trilog", join(this.directory, String(pod)))
          .replace("/etc/trilog", this.directory)
      );
    return this.run(this.harness.binary, ...args);
  }

  /** Publishes the pods' names, as a headless service does some time after the pods start. */
  resolve(): void {
    const lines = [...this.addresses].map(([pod, address]) =>
      `${address} trilog-${pod}.${SERVICE}\n`
    );
    Deno.writeTextFileSync(this.hosts, lines.join(""));
  }

  async client(words: readonly string[], input = ""): Promise<string> {
    const bootstrap = PODS.map((pod) => `trilog-${pod}.${SERVICE}:9001`).join(",");
    const access = ["--bootstrap", bootstrap, "--token-file", join(this.directory, "token")];
    const process = this.run(this.harness.binary, ...words, ...access);
    await process.write(input);
    await process.endInput();
    assertEquals(await process.status(), 0, process.text("stderr"));
    return process.text("stdout");
  }

  /** Checks readiness as the Kubernetes probe does, at the pod's address and without a token. */
  async isReady(pod: number): Promise<boolean> {
    const url = `http://${this.addresses.get(pod)}:9001${PROBE_PATH}`;
    return await this.run(curl!, "--silent", "--fail", url).status() === 0;
  }

  allReady(): Promise<true> {
    return eventually("all pods to be ready", async () => {
      const ready = await Promise.all(PODS.map((pod) => this.isReady(pod)));
      return ready.every(Boolean);
    });
  }
}

withNamespaces.test("a StatefulSet's servers find each other when their names resolve late, and after their addresses change", async (harness) => {
  const pods = new Pods(harness);
  await pods.ready();
  const servers = PODS.map((pod) => pods.start(pod, pod + 1));
  for (const server of servers) await server.line("stderr", /^listening on /);
  assertEquals(await pods.isReady(0), false);
  pods.resolve();
  await pods.allReady();
  assertEquals(await pods.client(["cluster", "open"]), "the cluster is open\n");
  // A pod is ready before its broker has registered.
  await eventually("three brokers", async () => {
    const { brokers } = JSON.parse(await pods.client(["cluster", "status", "--json"]));
    return brokers.length === PODS.length;
  });
  await pods.client(["topic", "create", "t"]);
  await pods.client(["produce", "t"], "kept\n");
  await servers[1].kill();
  pods.start(1, ADDRESSES);
  pods.resolve();
  await pods.allReady();
  await servers[0].kill();
  await pods.client(["produce", "t"], "added\n");
  assertEquals(await pods.client(["consume", "t"]), "kept\nadded\n");
});

Deno.test("Kubernetes leaves the modes of the files in a pod's volume alone after the first start", () => {
  assertMatch(Deno.readTextFileSync(YAML), /^ {8}fsGroupChangePolicy: OnRootMismatch$/m);
});
