/** This test follows docs/laptops.md in three network namespaces, and does what its prose says. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { withContainers } from "../../../tools/harness/container_network.ts";
import { partsOf, readPage } from "../../../tools/harness/manual_page.ts";
import { Laptops } from "./laptops.ts";

const [
  token,
  variables,
  start,
  unplugged,
  reconnected,
  moved,
  fourth,
  restart,
  others,
  open,
  afresh,
  ...rest
] = partsOf(readPage("docs/laptops.md")).map(({ text }) => text);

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
    await laptops.follow(reconnected);

    await laptops.setAddresses("10.0.0.2");
    await laptops.stop();
    await laptops.follow(`laptop1$ trilog atm --id a1
    trilog: Cannot listen on 192.168.1.11:7001: this machine does not have ... with --peers. ...`);
    await laptops.follow(moved + fourth);
    await laptops.stop(["a4"]);
    await laptops.follow(restart);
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
    await laptops.follow(afresh + start);
  },
);
