/** This test checks which line of a submission is blamed for a broken rule. */

import { assertEquals } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { excerptsOf } from "../../lib/course/scenarios/excerpts.ts";
import { temporaryDirectory } from "../support/surroundings.ts";

const METHODS = `save() { this.disk.replace(this.voted); }
reset() { this.timer = this.clock.after(500, () => this.elect()); }
grantVote(candidate: number): void {
  if (this.isUp) {
    this.reset();
  }
}`;

Deno.test("a helper is not blamed for a vote because its neighbours mention votes", () => {
  const folder = join(temporaryDirectory(), "submission");
  Deno.mkdirSync(folder);
  const url = toFileUrl(join(folder, "raft.ts"));
  Deno.writeTextFileSync(url, METHODS);
  assertEquals(excerptsOf(`at ${url}:2\nat ${url}:5`, /vote/i).map(({ line }) => line), [5]);
});
