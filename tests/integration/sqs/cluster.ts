/**
 * This module starts the servers for one program behind a load balancer. They require a user's
 * keys, so they check the signature of every request.
 */

import { join } from "@std/path";
import type { Harness, RunningProcess } from "../../../tools/harness/harness.ts";
import { Servers } from "../../../tools/harness/servers.ts";
import { startBalancer } from "./balancer.ts";

export class SqsCluster {
  private readonly servers: Servers;
  private readonly processes: RunningProcess[] = [];

  private constructor(harness: Harness) {
    this.servers = new Servers(harness);
  }

  /** Starts the servers, and puts their endpoint and keys into the environment of this process. */
  static async started(harness: Harness, size: 1 | 3): Promise<SqsCluster> {
    const tokenFile = join(harness.temporaryDirectory(), "token");
    Deno.writeTextFileSync(tokenFile, await harness.runOk(["token", "create"]), { mode: 0o600 });
    Deno.env.set("TRILOG_TOKEN_FILE", tokenFile);
    const started = new SqsCluster(harness);
    const { servers, processes } = started;
    const address = startBalancer(servers.addresses);
    processes.push(await servers.started(1, "--no-start-closed"));
    if (size === 3) {
      for (const index of [1, 2]) started.start(index);
      servers.cluster.bootstrap = servers.addresses.join(",");
      await servers.waitForSize(3, 3);
    }
    await servers.cluster.runOk(["user", "add", "shop", "--admin"], `${crypto.randomUUID()}\n`);
    const { accessKeyId, secretAccessKey } = await servers.cluster.json("user", "key", "shop");
    const variables = {
      SQS_ADDRESS: address,
      AWS_ENDPOINT_URL_SQS: `http://${address}`,
      AWS_REGION: "us-east-1",
      AWS_DEFAULT_REGION: "us-east-1",
      AWS_ACCESS_KEY_ID: accessKeyId,
      AWS_SECRET_ACCESS_KEY: secretAccessKey,
      AWS_EC2_METADATA_DISABLED: "true",
      AWS_CONFIG_FILE: "/dev/null",
      AWS_SHARED_CREDENTIALS_FILE: "/dev/null",
    };
    for (const [name, value] of Object.entries(variables)) Deno.env.set(name, value);
    return started;
  }

  /** Starts or restarts the server with this index. */
  start(index: number): void {
    const others = this.servers.addresses.filter((_, at) => at !== index);
    this.processes[index] = this.servers.start(index + 1, "--join", others.join(","));
  }

  /** Waits until the cluster tolerates the loss of any server. */
  async whole(): Promise<void> {
    await this.servers.cluster.runOk(["cluster", "status", "--wait"]);
  }

  kill(index: number): Promise<void> {
    return this.processes[index].kill();
  }

  /** Returns the number of the queue's messages that have not been deleted. */
  async countMessages(queue: string): Promise<number> {
    const { counts } = await this.servers.cluster.json("group", "describe", `sqs.${queue}`);
    return ["ready", "delayed", "blocked", "running", "dead", "unscanned"]
      .reduce((sum, state) => sum + counts[state], 0);
  }
}
