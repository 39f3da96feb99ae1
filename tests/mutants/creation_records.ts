/** These mutants affect the durability of new replicas that share a creation record. */

import type { Mutant } from "./mutant.ts";

const LAYER = "lib/consensus/storage/journal/new_replica_disk.ts";
const RECORDS = "lib/consensus/storage/journal/creation_records.ts";
const killers = ["tests/consensus/storage/new_replica_disk_slow_test.ts"];

export const creationRecordMutants: readonly Mutant[] = [
  {
    name: "creation-record-not-synced",
    file: LAYER,
    find: "await syncAndClose(record);",
    put: "record.close();",
    breaks: "A power loss takes new replicas that have acknowledged entries.",
    killers,
  },
  {
    name: "new-replica-released-without-its-names",
    file: LAYER,
    find: "if (isNew()) await this.disk.syncDirectories([groupDirectory(replica.number)]);",
    put: "",
    breaks: "A power loss takes a segment after its first direct sync.",
    killers,
  },
  {
    name: "new-replica-keeps-its-marker",
    file: LAYER,
    find: "tryWrite(() => this.disk.remove(creationMarker(number)));",
    put: "",
    breaks: "A replica whose files were lost starts again without its votes and entries.",
    killers,
  },
  {
    name: "missing-directory-restored",
    file: RECORDS,
    find: " || !disk.exists(groupDirectory(number))",
    put: "",
    breaks: "The loss of a new replica's directory prevents the start.",
    killers,
  },
  {
    name: "changed-manifest-restored",
    file: RECORDS,
    find: "isSuperseded(disk, manifest, readManifest) ?",
    put: "false ?",
    breaks: "A quarantined replica is open again after a power loss.",
    killers,
  },
];
