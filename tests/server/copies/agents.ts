/** The checks of copies and recoveries share these agents, whose pages are large values. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import type { Client } from "../../../lib/client/client.ts";
import { lostOffsetsMethod } from "../../../lib/protocol/mod.ts";

/** The first page is moved to the disk when the second one arrives, and the third is uploaded. */
const PAGE_BYTES = [262_000, 262_000, 270_000];
const TIMEOUT_MS = 120_000;

function pageOf(id: string, at: number): string {
  return "".padEnd(PAGE_BYTES[at], `${id}/${at} `);
}

export class Agents {
  private readonly workflow;
  private readonly worker;
  /** The agents that have received a page which they had not stored. */
  private readonly misled: string[] = [];

  constructor(private readonly client: Client) {
    const settings = { version: 1, history: false, leaseMs: 5_000, retries: 20, backoffMs: 10 };
    this.workflow = client.workflow<string, void>("agents", settings);
    this.worker = this.workflow.process(async (job) => {
      for (const at of PAGE_BYTES.keys()) {
        const page = await job.step(`page ${at}`, () => pageOf(job.data, at));
        if (page !== pageOf(job.data, at)) this.misled.push(job.data);
      }
      await job.waitFor("go");
    }, { concurrency: 4, stopOnSignal: false, onError() {} });
  }

  /** Adds an agent, and resolves when it waits with all its pages. */
  async park(id: string): Promise<void> {
    const job = await this.workflow.add(id, { id });
    const endMs = this.client.clock.monotonicMs() + TIMEOUT_MS;
    for (let state; (state = (await job.status()).state) !== "suspended";) {
      assert(this.client.clock.monotonicMs() < endMs, `agent ${id} is still ${state}`);
      await sleep(this.client.clock, 50);
    }
  }

  async finish(id: string): Promise<void> {
    const job = this.workflow.job({ id });
    await job.signal("go");
    await job.result({ timeoutMs: TIMEOUT_MS });
    assertEquals(this.misled, [], "the agents with a wrong page");
  }

  /**
   * Ends an agent from before a loss of data. It may be unknown, die of a lost value, or be reported
   * as lost because the queue's log lacks its message.
   */
  async outcomeOf(id: string): Promise<"done" | "dead" | "lost" | "unknown"> {
    try {
      await this.finish(id);
      return "done";
    } catch (error) {
      assertEquals(this.misled, [], "the agents with a wrong page");
      if (["no_such_job", "job_finished"].includes(error.code)) return "unknown";
      assertEquals(error.code, "job_failed", `${id}: ${error.message}`);
      if (error.state === "lost") return await this.assertMissing(id).then(() => "lost");
      assertStringIncludes(error.message, "the servers have lost it");
      return "dead";
    }
  }

  private async assertMissing(id: string): Promise<void> {
    const { address } = await this.workflow.job({ id }).status();
    const [partition, offset] = address.split("/").slice(1).map(Number);
    const { ranges } = await this.client
      .partitionRequest("agents", partition, lostOffsetsMethod, {}, { deadlineMs: TIMEOUT_MS });
    assert(ranges.some(({ from, to }) => from <= offset && offset < to), `${id} has a message`);
  }

  stop(): Promise<void> {
    return this.worker.stop();
  }
}
