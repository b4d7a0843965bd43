// The test puts the guide's block, which defines client, before this file.
// Usage: writer.mjs PREFIX sequential|concurrent
const [prefix, mode] = process.argv.slice(2);

async function write(n) {
  const outcome = { n };
  try {
    await client.set(`${prefix}:${n}`, String(n));
  } catch (e) {
    outcome.error = `${e.name}: ${e.message}`;
  }
  outcome.at = Date.now() / 1000;
  process.stdout.write(`${JSON.stringify(outcome)}\n`);
}

for (let n = 1; ; n++) {
  const done = write(n);
  if (mode !== 'concurrent') await done;
  await new Promise((resolve) => setTimeout(resolve, 50));
}
