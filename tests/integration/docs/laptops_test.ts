/**
 * This test follows the sections "Run on three machines" of docs/bank.md and
 * docs/operations/managers-and-brokers.md in three network namespaces, and does what their prose says.
 */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { withContainers } from "../../../tools/harness/container_network.ts";
import { partsOf, readPage } from "../../../tools/harness/manual_page.ts";
import { Laptops } from "./laptops.ts";

const [token, variables, start, store, queue, open, ...rest] = [
  "docs/bank.md",
  "docs/operations/managers-and-brokers.md",
].flatMap((page) => partsOf(readPage(page)))
  .filter((part) => part.kind === "block" && "tested by" in part.annotations)
  .map(({ text }) => text);
const others = store + queue;

const unplugged = `a3> balance alice
error unavailable: Cannot ...
a1> withdraw alice 30
alice 70.00`;
const balanceAt = (atm: string) => `${atm}> balance alice\nalice 70.00`;
/** The ATMs restart with new addresses, and a fourth one joins them. */
const moved = `each$ A=10.0.0.21 B=10.0.0.22 C=10.0.0.23
${start.slice(0, start.indexOf("a1> "))}${balanceAt("a2")}
laptop1$ trilog atm --id a4 --peers a1=$A:7001,a2=$B:7001,a3=$C:7001,a4=$A:7004
a2> member add a4=10.0.0.21:7004
a4 is a voter
${balanceAt("a4")}`;

withContainers().test(
  "three laptops keep their data through a pulled cable and new addresses",
  async (harness) => {
    assertEquals(rest, []);
    const laptops = await Laptops.start(harness);
    await laptops.setAddresses("192.168.1.1");
    await laptops.follow(token);
    const [original, ...copies] = Object.values(laptops.folders).map((path) => join(path, "token"));
    for (const copy of copies) Deno.writeFileSync(copy, Deno.readFileSync(original));
    await laptops.follow(variables + start);

    await laptops.setCable("laptop3", "down");
    await laptops.follow(unplugged);
    await laptops.setCable("laptop3", "up");
    await laptops.follow(balanceAt("a3"));

    await laptops.setAddresses("10.0.0.2");
    await laptops.stop();
    await laptops.follow(`laptop1$ trilog atm --id a1
    trilog: Cannot listen on 192.168.1.11:7001: this machine does not have ... with --peers. ...`);
    await laptops.follow(moved);
    await laptops.stop(["a4"]);
    await laptops.follow(`laptop1$ trilog atm --id a4\n${balanceAt("a4")}`);
    await laptops.stop();

    await laptops.follow(others + open);
    await laptops.follow(`laptop1$ trilog kv --connect $K --timeout 60s set color blue
    laptop1$ trilog cluster status --bootstrap $M --wait
    laptop1$ trilog topic create orders --bootstrap $M
    laptop1$ echo first | trilog produce orders --bootstrap $M`);
    await laptops.setAddresses("192.168.1.1");
    await laptops.stop();
    await laptops.follow(variables + others);
    await laptops.follow(`laptop2$ trilog kv --connect $K --timeout 60s get color
    blue
    laptop2$ trilog cluster status --bootstrap $M --wait
    laptop2$ echo second | trilog produce orders --bootstrap $M
    laptop3$ trilog consume orders --bootstrap $M --group readers | sort
    first
    second`);

    await laptops.stop();
    await laptops.follow(`each$ rm -r trilog-[akmb][1-4]\n${start}`);
  },
);
