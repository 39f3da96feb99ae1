/**
 * What the managers keep of topics' settings. Changes read it anew. Batches are judged by what was known
 * last: that is asked for again, aside, while a topic is in use. Only its first batches wait for the answer.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { within } from "../../base/retry.ts";
import type { TopicMetadata } from "../protocol/metadata.ts";
import { AUTO_CREATE, topicOptionsMethod } from "../protocol/topic_options.ts";
import { givenSettings, NO_CONFIG, type TopicConfig, valueOf } from "./configs.ts";
import type { KafkaHost } from "./host.ts";

type Options = ReadonlyMap<string, string>;

const ASK_MS = 3_000;
/** What is older than this is asked for again when it is used. */
const FRESH_MS = 2_000;
/** Batches wait so long for settings at most: producing needs no manager. */
const PATIENCE_MS = 250;

export class TopicConfigs {
  private known: ReadonlyMap<string, Options> = new Map();
  private deleted: ReadonlySet<string> = new Set();
  private askedAtMs = -Infinity;
  /** Topics that were written to since the last pause of all. */
  private readonly used = new Set<string>();
  /** What their first batches wait for; null: nothing. */
  private learning: Promise<void> | null = null;

  constructor(private readonly host: Pick<KafkaHost, "clock" | "managers">) {}

  /** The settings of a topic as they are now. */
  async read({ name, settings }: TopicMetadata): Promise<TopicConfig> {
    await this.ask();
    return { settings, options: this.known.get(name) ?? NO_CONFIG.options };
  }

  /** Of topics that are missing, those that may be made because a client asks for them. */
  async creatable(missing: readonly string[]): Promise<string[]> {
    if (missing.length === 0) return [];
    // Where no manager answers, none is made either, and the client learns why.
    await this.ask().catch(() => {});
    const mayReturn = (topic: string) => this.known.get(topic)?.get(AUTO_CREATE) !== "false";
    return missing.filter((topic) => !this.deleted.has(topic) && mayReturn(topic));
  }

  /** What batches for these topics have to wait for, until their settings are known; null: nothing. */
  learn(topics: readonly string[]): Promise<void> | null {
    const { clock } = this.host;
    if (clock.monotonicMs() - this.askedAtMs > 2 * FRESH_MS) this.used.clear();
    if (topics.every((topic) => this.used.has(topic))) return this.learning;
    for (const topic of topics) this.used.add(topic);
    const late = () => new TrilogError("unavailable", "Cannot read settings: no manager answers");
    const learning: Promise<void> = within(clock, PATIENCE_MS, this.ask(), late).catch(() => {})
      .then(() => {
        if (this.learning === learning) this.learning = null;
      });
    return this.learning = learning;
  }

  /** A setting as it was known last; null where the topic does not set it. */
  lastKnown(topic: string, name: string): string | null {
    if (this.host.clock.monotonicMs() - this.askedAtMs > FRESH_MS) void this.ask().catch(() => {});
    const options = this.known.get(topic);
    if (options === undefined) return null;
    const config = { ...NO_CONFIG, options };
    return givenSettings(config).has(name) ? valueOf(config, name) : null;
  }

  private async ask(): Promise<void> {
    this.askedAtMs = this.host.clock.monotonicMs();
    try {
      const request = { consistency: "linearizable" } as const;
      const answer = await this.host.managers.request(topicOptionsMethod, request, ASK_MS);
      this.known = new Map(answer.topics.map(({ topic, options }) => [
        topic,
        new Map(options.map(({ name, value }) => [name, value])),
      ]));
      this.deleted = new Set(answer.deleted.map(({ topic }) => topic));
    } catch (thrown) {
      // Managers of earlier releases have none.
      if (toTrilogError(thrown).code !== "unsupported_version") throw thrown;
    }
  }
}
