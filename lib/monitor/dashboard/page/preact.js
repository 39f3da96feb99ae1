// This module is the only place that names the file of the Preact library. The server serves that
// file under the same relative path.

export * from "../../web/vendor/preact.js";
