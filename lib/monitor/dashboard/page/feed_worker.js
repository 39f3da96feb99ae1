// This shared worker lets all tabs use one event stream, because a browser opens at most six
// connections to a server.

const ports = new Set();
let source = null;
/** The events since the last snapshot, which are replayed to a new tab. */
let replay = [];

function open() {
  source = new EventSource("events");
  for (const name of ["snapshot", "changes"]) {
    source.addEventListener(name, ({ data }) => {
      if (name === "snapshot") replay = [];
      // Once this limit is reached, a new tab reopens the stream instead of replaying it.
      if (replay.length < 400) replay.push({ name, data });
      send({ name, data });
    });
  }
  source.addEventListener("error", () => {
    send({ name: "lost" });
    // The browser reconnects by itself, except after a response that is not an event stream.
    if (source.readyState === EventSource.CLOSED) setTimeout(reopen, 2_000);
  });
}

function reopen() {
  source?.close();
  replay = [];
  open();
}

function send(message) {
  for (const port of ports) port.postMessage(message);
}

globalThis.onconnect = ({ ports: [port] }) => {
  ports.add(port);
  // A tab's only message says that it has closed.
  port.onmessage = () => {
    ports.delete(port);
    if (ports.size > 0) return;
    source.close();
    source = null;
  };
  if (source === null || replay.length >= 400) reopen();
  else for (const message of replay) port.postMessage(message);
};
