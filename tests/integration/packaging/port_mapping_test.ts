/**
 * These tests run servers in containers behind published ports, with clients on the host and in
 * another container.
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { eventually, type Harness, ROOT } from "../../../tools/harness/harness.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import {
  ContainerNetwork,
  type Namespace,
  withContainers,
} from "../../../tools/harness/container_network.ts";
import { kcatFlags } from "../kafka/kcat.ts";

const kcat = findProgram("kcat", ["kcat"], ["-V"]);
const curl = findProgram("curl");
const containers = withContainers(kcat, curl);
const PARTITIONS = 3;

/** Runs trilog's commands and kcat in one namespace, on the topic `t`. */
class Clients {
  constructor(
    private readonly harness: Harness,
    private readonly namespace: Namespace,
    private readonly bootstrap: string,
  ) {}

  trilog(words: readonly string[], input = ""): Promise<string> {
    return this.namespace.runOk(
      [this.harness.binary, ...words, "--bootstrap", this.bootstrap],
      input,
    );
  }

  /** Waits until the cluster is healthy and has this many brokers, and returns its status. */
  healthy(brokers: number) {
    const words = [
      this.harness.binary,
      "cluster",
      "status",
      "--json",
      "--bootstrap",
      this.bootstrap,
    ];
    return eventually(`${brokers} healthy brokers`, async () => {
      const { code, stdout } = await this.namespace.run(words);
      const status = code === 0 ? JSON.parse(stdout) : null;
      return status?.state === "healthy" && status.brokers.length === brokers ? status : null;
    });
  }

  /**
   * Sends a message to every partition with each of the two protocols, and returns the messages.
   */
  async produce(label: string): Promise<string[]> {
    const sent: string[] = [];
    for (let partition = 0; partition < PARTITIONS; partition += 1) {
      const [own, kafka] = ["trilog", "kafka"].map((kind) => `${label} ${kind} ${partition}`);
      await this.trilog(["produce", "t", "--partition", `${partition}`], `${own}\n`);
      await this.kcat(["-P", "-t", "t", "-p", `${partition}`], `${kafka}\n`);
      sent.push(own, kafka);
    }
    return sent;
  }

  /** Asserts that a new consumer group of each protocol reads exactly these messages. */
  async assertReads(group: string, expected: readonly string[]): Promise<void> {
    const outputs = await Promise.all([
      this.trilog(["consume", "t"]),
      this.kcat(["-G", group, "-X", "auto.offset.reset=earliest", "-e", "-q", "t"]),
    ]);
    for (const output of outputs) {
      assertEquals(output.trimEnd().split("\n").sort(), expected.toSorted());
    }
  }

  private kcat(words: readonly string[], input = ""): Promise<string> {
    return this.namespace.runOk([kcat!, ...kcatFlags(this.bootstrap), ...words], input);
  }
}

containers.test("one server works behind published ports, and cluster status names the flag that Kafka clients need", async (harness) => {
  const network = await ContainerNetwork.start(harness, ["queue", "app"]);
  const { host, containers: { queue, app } } = network;
  const flags = ["--listen=0.0.0.0:9001", "--insecure", `--data=${harness.temporaryPath("data")}`];
  const first = queue.start(harness.binary, "server", ...flags);
  await network.publish("queue", 19001, 9001);
  await network.publish("queue", 19101, 9101);
  const outside = new Clients(harness, host, "localhost:19001");
  const inside = new Clients(harness, app, "queue:9001");
  await outside.healthy(1);
  await outside.trilog(["topic", "create", "t", "--partitions", `${PARTITIONS}`]);
  await outside.trilog(["produce", "t"], "no setting\n");
  const hint = "Start it with --public localhost:19001";
  assertStringIncludes(await outside.trilog(["cluster", "status"]), hint);

  // If the published port has the same number, Kafka clients need no flag either.
  await network.publish("queue", 9001, 9001);
  const samePort = new Clients(harness, host, "127.0.0.1:9001");
  const sent = ["no setting", ...await samePort.produce("same port")];
  await inside.assertReads("first", sent);
  const joining = [
    "--listen=0.0.0.0:9001",
    "--advertise=app:9001",
    "--join=queue:9001",
    "--insecure",
  ];
  const other = app.start(
    harness.binary,
    "server",
    ...joining,
    `--data=${harness.temporaryPath("data")}`,
  );
  await other.line("stderr", /advertises no address.*--advertise/);
  await other.kill();

  await first.terminate();
  queue.start(harness.binary, "server", ...flags, "--public=queue.example.test:19001", "--cores=2");
  const { brokers } = await outside.healthy(2);
  await outside.trilog(["cluster", "move", "t/1", "--to", brokers[1].id]);
  sent.push(...await outside.produce("outside"), ...await inside.produce("inside"));
  await Promise.all([outside.assertReads("outside", sent), inside.assertReads("inside", sent)]);
  assertStringIncludes(await host.runOk([kcat!, "-b", "localhost:19001", "-L"]), "test:19101");
  assertEquals((await outside.trilog(["cluster", "status"])).includes("--public"), false);

  const browser = [curl!, "--silent", "--fail", "--noproxy", "*", "--user-agent", "Mozilla/5.0"];
  const page = (path: string) => host.runOk([...browser, `http://queue.example.test:19001${path}`]);
  assertStringIncludes(await page("/topics"), '"t"');
  assertStringIncludes(await page("/dashboard"), "<html");
  assertEquals((await page("/metrics")).match(/^trilog_up\{.*\} 1$/gm)?.length, 2);
});

/** Returns the services of deploy/compose.yaml. */
function composeServices() {
  const yaml = Deno.readTextFileSync(join(ROOT, "deploy/compose.yaml"));
  return [...yaml.matchAll(/^ {2}([\w-]+):\n((?: {4}.*\n)+)/gm)].map(([, name, body]) => {
    const words = [...body.matchAll(/^ +- (server|--.*)$/gm)].map(([, word]) => word);
    const [, outer, inner] = /"127\.0\.0\.1:(\d+):(\d+)"/.exec(body)!.map(Number);
    return { name, words, outer, inner };
  });
}

containers.test("the three servers of the Compose file serve the host and their network, also when a leader is killed", async (harness) => {
  const services = composeServices();
  const network = await ContainerNetwork.start(harness, [
    ...services.map(({ name }) => name),
    "app",
  ]);
  const servers = new Map(services.map(({ name, words }) => {
    const volume = harness.temporaryDirectory();
    const command = words.map((word) => word.replace("/var/lib/trilog", volume));
    return [name, network.containers[name].start(harness.binary, ...command)];
  }));
  for (const { name, outer, inner } of services) await network.publish(name, outer, inner);
  const published = services.map(({ outer }) => `localhost:${outer}`);
  const named = services.map(({ name }) => `${name}:9001`);
  const onePort = new Clients(harness, network.host, published[0]);
  const outside = new Clients(harness, network.host, published.join(","));
  const inside = new Clients(harness, network.containers.app, named.join(","));
  await onePort.healthy(3);
  await onePort.trilog(["topic", "create", "t", "--partitions", `${PARTITIONS}`]);
  const sent = [...await onePort.produce("one port"), ...await inside.produce("inside")];
  const { partitions } = await outside.healthy(3);
  await servers.get(partitions[0].leader)!.kill();
  sent.push(...await outside.produce("after the kill"));
  await Promise.all([outside.assertReads("outside", sent), inside.assertReads("inside", sent)]);
});
