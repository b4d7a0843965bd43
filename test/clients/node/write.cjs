// Writes one key after the other, and prints the outcome of each write.
//
// If SENTINEL_TLS names a directory with ca.crt, client.crt and client.key, connections to the
// Sentinels use TLS, SENTINEL_USER and SENTINEL_PASSWORD.
// Connections to the master do not.
'use strict';

const fs = require('node:fs');

const { performance } = require('node:perf_hooks');
const { setTimeout: sleep } = require('node:timers/promises');

const { SENTINEL_USER: username, SENTINEL_PASSWORD: password, SENTINEL_TLS: dir } = process.env;
const read = (file) => fs.readFileSync(`${dir}/${file}`);
const login = dir && { username, password, tls: { ca: read('ca.crt'), cert: read('client.crt'), key: read('client.key') } };

// write calls open with the master's name, the Sentinels and their credentials, if any. It then
// calls set with the resulting client and each key and value.
module.exports = async function write(open, set) {
  const [name, prefix, ...addresses] = process.argv.slice(2);
  const sentinels = addresses.map((a) => {
    const [host, port] = a.split(':');
    return { host, port: Number(port) };
  });
  const client = await open(name, sentinels, login);
  for (let n = 1; ; n++) {
    const outcome = { n };
    try {
      await set(client, `${prefix}:${n}`, String(n));
    } catch (e) {
      outcome.error = `${e.name}: ${e.message}`;
    }
    // This clock is monotonic, and comparable with the test's clock.
    outcome.at = (performance.timeOrigin + performance.now()) / 1000;
    process.stdout.write(`${JSON.stringify(outcome)}\n`);
    await sleep(5);
  }
};
