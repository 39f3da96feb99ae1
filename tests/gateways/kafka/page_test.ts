/** These tests check that the requests listed in the reference are the ones that brokers offer. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { apis } from "../../../lib/gateways/kafka/messages/mod.ts";
import { readReadmeTable } from "../../../tools/harness/readme_table.ts";
import { KafkaWorld } from "./world.ts";
import { skipWithoutData } from "../../../tools/harness/skipping.ts";

const ROOT = join(import.meta.dirname!, "../../..");
const requests = readReadmeTable("kafka", join(ROOT, "docs/reference/kafka.md"))
  .flatMap(([, , named]) => named.split(", ")).filter((one) => one !== "");
const refused = requests.filter((one) => !one.includes(" "));

Deno.test("the reference lists the requests that brokers accept, with their newest versions", async () => {
  const names = new Map<number, string>(Object.entries(apis).map(([name, { key }]) => [key, name]));
  await using world = await KafkaWorld.start(1);
  using client = await world.client("b1");
  const { apiKeys } = await client.ask("ApiVersions", 5, {});
  const offered = apiKeys.map(({ apiKey, maxVersion }) => `${names.get(apiKey)} ${maxVersion}`);
  assertEquals(requests.filter((one) => !refused.includes(one)).sort(), offered.sort());
  assertEquals(refused.filter((name) => name in apis), []);
});

const SCHEMAS = join(ROOT, "../shared/data/kafka-messages-4.4");

Deno.test({
  name: "docs/reference/kafka.md names every request that clients of Kafka 4.4 send",
  ignore: skipWithoutData(SCHEMAS),
  fn() {
    const sent = [...Deno.readDirSync(SCHEMAS)].map(({ name }) => name)
      .filter((name) => name.endsWith("Request.json")).map((name) => name.slice(0, -12));
    assertEquals(requests.map((one) => one.split(" ")[0]).sort(), sent.sort());
  },
});
