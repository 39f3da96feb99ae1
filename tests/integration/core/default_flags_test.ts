/**
 * These tests start real nodes without flags where that must fail or needs care. They use the
 * default ports, so each runs in a network of its own, as a page of the manual does. README.md shows
 * the ordinary cases.
 */

import { assertEquals } from "@std/assert";
import { canRun, runScript } from "../docs/run.ts";
import { scriptOf } from "../docs/script.ts";

/** Declares a test from a transcript in the format of the manual's `console` blocks. */
function transcriptTest(name: string, transcript: string): void {
  const script = scriptOf(`\`\`\`console\n${transcript.trim().replaceAll(/^ +/gm, "")}\n\`\`\`\n`);
  Deno.test(
    name,
    { ignore: !canRun(script) },
    async () => assertEquals(await runScript(script), null),
  );
}

transcriptTest(
  "nodes without flags leave a trilog server alone, and create no directory",
  `$ trilog server --id m1
   $ trilog broker --id b1
   trilog: Cannot start broker b1: 127.0.0.1:9001, ... belongs to a trilog server. Stop it, ...
   $ trilog manager --id m2
   trilog: Cannot start manager m2: 127.0.0.1:9001, ... belongs to a trilog server. Stop it, ...
   $ trilog manager --id m1
   trilog: Cannot listen on 127.0.0.1:9001: the address is in use, ... (address_in_use)
   $ trilog atm --id a7
   trilog: Cannot run trilog atm: the name a7 has no default port, ...
   $ ls -d trilog-*
   trilog-data`,
);

transcriptTest(
  "a broker without flags waits for trilog up and joins it, but replaces none of its brokers",
  `$ trilog broker --id b2 > b2.log 2>&1 &
   $ eventually grep -q 'b2 waits for m1, m2 and m3' b2.log; test ! -e trilog-b2
   $ trilog up --managers 1 --brokers 1
   $ eventually grep -q registered b2.log; kill $(cat trilog-b2/lock trilog-data/b1/lock)
   $ eventually 'printed "trilog up" | grep -q "b1 has ended"'
   $ trilog broker --id b1
   trilog: Cannot start broker b1: the running cluster already has a member b1, ...
   $ stop 'trilog up'; cksum trilog-b2/identity > before
   $ trilog manager --id m1 --peers m1=127.0.0.1:9001
   $ eventually trilog topic list > /dev/null
   $ trilog broker --id b2
   trilog: Cannot start broker b2: its default directory trilog-b2 holds another cluster, ...
   $ cksum trilog-b2/identity | cmp - before`,
);

transcriptTest(
  "an ATM explains an empty input, and a directory of another bank",
  `$ (trilog atm --id a1 --peers a1=127.0.0.1:7001 --log-level error)
   a1 uses the address 127.0.0.1:7001 and the data directory .../trilog-a1
   listening on 127.0.0.1:7001
   a1 stops because its input is empty. To run it without input, add --serve
   $ trilog atm --id a1 --peers a1=127.0.0.1:7001,a2=127.0.0.1:7002,a3=127.0.0.1:7003
   trilog: Cannot start atm a1: ... holds another cluster, which was started with --peers a1=...
   $ trilog atm --timeout 2s balance ann
   trilog: without --connect, ... as in: trilog atm --id a1
   error unavailable: Cannot ...`,
);

transcriptTest(
  "an ATM that waits in another folder does not replace its member when the bank starts",
  `$ P=a1=127.0.0.1:7001,a2=127.0.0.1:7002; mkdir other
   $ TRILOG_USER=ann trilog atm --id a1 --peers $P --serve
   $ trilog atm --id a2 --peers $P --serve
   $ eventually trilog atm --connect $P deposit ann 5 --request-id first > /dev/null
   $ stop 'id a1'; stop 'id a2'
   $ (cd other && exec trilog atm --id a2 --peers $P --serve) > a2.log 2>&1 &
   $ eventually grep -q 'listening on' a2.log
   $ trilog atm --id a1 --peers $P --serve
   $ eventually grep -q 'Cannot start atm a2: the running cluster already has a member a2' a2.log
   $ (cd other && trilog atm --id a2 --peers $P --serve 2>&1 | tail -n 1)
   trilog: Cannot start atm a2: ... Start it in the folder where it ran before, ...
   $ trilog atm --id a2 --peers $P --serve
   $ eventually 'trilog atm balance ann | grep -q "ann 5.00"'`,
);

transcriptTest(
  "a broker that waits in another folder does not replace its member when the managers start",
  `$ P=m1=127.0.0.1:9001,m2=127.0.0.1:9002; mkdir other
   $ trilog manager --id m1 --peers $P
   $ trilog manager --id m2 --peers $P
   $ trilog broker --id b1 --managers $P
   $ eventually 'printed "id b1" | grep -q registered'; stop 'id b1'; stop 'id m1'; stop 'id m2'
   $ (cd other && exec trilog broker --id b1 --managers $P) > b1.log 2>&1 &
   $ eventually grep -q 'b1 waits for the managers at 127.0.0.1:9001,127.0.0.1:9002' b1.log
   $ trilog manager --id m1 --peers $P
   $ trilog manager --id m2 --peers $P
   $ eventually grep -q 'Cannot start broker b1: the running cluster already has a member b1' b1.log
   $ test ! -e other/trilog-b1`,
);

transcriptTest(
  "a broker names its old directory when new managers start after it",
  `$ P=m1=127.0.0.1:9001
   $ trilog manager --id m1 --peers $P
   $ trilog broker --id b1 --managers $P
   $ eventually 'printed "id b1" | grep -q registered'; stop 'id b1'; stop 'id m1'; rm -r trilog-m1
   $ (exec trilog broker --id b1 --managers $P) > b1.log 2>&1 &
   $ eventually grep -q 'listening on' b1.log
   $ trilog manager --id m1 --peers $P
   $ eventually grep -q 'or delete trilog-b1 if you no longer need its data' b1.log`,
);

transcriptTest(
  "the errors that beginners meet name their remedies",
  `$ trilog atm --id a1 --peers a1=0.0.0.0:7001
   trilog: Cannot listen on 0.0.0.0:7001: ...trilog token create...
   $ trilog kv --timeout 2s set color blue
   trilog: without --connect, ... --connect 127.0.0.1:6001,127.0.0.1:6002,127.0.0.1:6003
   error unavailable: Cannot ...
   $ (echo deposit ann 5 | trilog atm --id a1 --timeout 2s 2> /dev/null)
   error unavailable: Cannot ... start the nodes with --serve ...
   $ trilog broker --id b1 --managers 127.0.0.1:9001 --data trilog-b1
   $ kill -STOP $(cat trilog-b1/lock)
   $ trilog broker --id b1
   trilog: Cannot listen on 127.0.0.1:9101: ... which holds trilog-b1. ... A suspended process ...
   $ kill -CONT $(cat trilog-b1/lock)`,
);
