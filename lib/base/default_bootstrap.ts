/** PURE. Commands and libraries without an address try the ports of the README's three managers. */

export const DEFAULT_BOOTSTRAP = "127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003";
