/** These tests compare docs/sqs.md with what a server answers. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { limits } from "../../../lib/base/limits.ts";
import { readReadmeTable } from "../../readme_table.ts";
import { SHAPES } from "../../../lib/queue/sqs/shapes.ts";

const PAGE = join(import.meta.dirname!, "../../../docs/sqs.md");

Deno.test("sqs: the guide lists every action and states the server's limits", () => {
  const listed = readReadmeTable("actions", PAGE).map(([action]) => action.replaceAll("`", ""));
  assertEquals(listed, Object.keys(SHAPES));
  const page = Deno.readTextFileSync(PAGE).replace(/\s+/g, " ");
  const { sqsBodyBytes, httpConnections, httpConnectionsOfOthers } = limits;
  const [total, perAddress] = [httpConnections, httpConnections - httpConnectionsOfOthers]
    .map((count) => count.toLocaleString("en"));
  assertStringIncludes(page, `a request ${sqsBodyBytes / 2 ** 20} MiB`);
  assertStringIncludes(
    page,
    `${total} HTTP connections, of which one address may use ${perAddress}`,
  );
});
