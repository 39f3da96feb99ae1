/**
 * This machine for `trilog/raft` keeps its state in SQLite. docs/raft.md offers it as an example.
 *
 * The database is only a working copy, so each instance creates an empty one in the folder `parent`.
 * Nothing calls `dispose` after a crash, so empty that folder before you start the node.
 */

import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";

export class Notes {
  constructor(parent) {
    mkdirSync(parent, { recursive: true });
    this.folder = mkdtempSync(`${parent}/notes-`);
    this.db = new DatabaseSync(`${this.folder}/db`);
    this.db.exec("pragma journal_mode = wal; pragma synchronous = off");
    this.db.exec("create table notes (id integer primary key, text text not null)");
    this.insert = this.db.prepare("insert into notes values (?, ?)");
  }

  apply({ text }, { sequence }) {
    this.insert.run(sequence, String(text));
    return sequence;
  }

  count() {
    return this.db.prepare("select count(*) as count from notes").get().count;
  }

  // The node reads the first row at once, so the transaction sees no later command.
  *freeze() {
    const view = new DatabaseSync(`${this.folder}/db`, { readOnly: true });
    try {
      view.exec("begin");
      const rows = view.prepare("select id, text from notes order by id");
      for (const { id, text } of rows.iterate()) yield [id, text];
    } finally {
      view.close();
    }
  }

  snapshot() {
    return this.freeze();
  }

  restore(rows) {
    this.db.exec("begin");
    for (const row of rows) this.insert.run(...row);
    this.db.exec("commit");
  }

  dispose() {
    this.db.close();
    rmSync(this.folder, { recursive: true });
  }
}
