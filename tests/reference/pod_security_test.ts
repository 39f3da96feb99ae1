/** This test checks the manifests against the Pod Security Standards' level "restricted". */

import { assert, assertEquals } from "@std/assert";

const REQUIRED = [
  /runAsNonRoot: true/,
  /seccompProfile:\s+type: RuntimeDefault/,
  /allowPrivilegeEscalation: false/,
  /capabilities:\s+drop: \[ALL\]/,
];
const FORBIDDEN = /host(Path|Network|PID|IPC|Port)|privileged|runAsUser: 0|\badd:|initContainers/;

Deno.test("every pod of the manifests has the fields that the level restricted requires", () => {
  const pods = ["statefulset.yaml", "backup/cronjobs.yaml"]
    .map((name) => Deno.readTextFileSync(new URL(`../../deploy/${name}`, import.meta.url)))
    .flatMap((text) => text.split("\n---\n"))
    .filter((document) => document.includes("containers:"));
  assertEquals(pods.length, 3);
  for (const pod of pods) {
    assertEquals(pod.match(/^ +image:/gm).length, 1, "the patterns cover only one container");
    assertEquals(REQUIRED.filter((field) => !field.test(pod)), []);
    assert(!FORBIDDEN.test(pod));
  }
});
