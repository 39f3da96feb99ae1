/** This program connects with each CA file in turn, and prints whether it has trusted the server. */

import process from "node:process";
import { Client } from "trilog-client";

const [address, ...files] = process.argv.slice(2);
const results = [];
process.env.TRILOG_BOOTSTRAP = address;
for (const file of files) {
  process.env.TRILOG_TLS_CA = file;
  try {
    (await Client.connect()).close();
    results.push("trusted");
  } catch (error) {
    results.push(/certificate/.test(error.message) ? "rejected" : error.message);
  }
}
console.log(JSON.stringify(results));
