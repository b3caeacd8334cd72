/**
 * `npm run demo [-- flights|packages] [options]` sends real data through real processes, and checks the result against the input.
 *
 *     flights    three nodes, 231,083 flights, the leader killed half way (the default)
 *     packages   a projection of this machine's Debian package index: queried, partly archived, snapshotted, killed, restored
 */
const [name = 'flights', ...rest] = process.argv[2]?.startsWith('-')
  ? ['flights', ...process.argv.slice(2)]
  : process.argv.slice(2);

if (name === 'flights') {
  const { runFlights } = await import('./flights.js');
  // Requests that Ctrl-C has interrupted would keep the process alive.
  process.exit(await runFlights(rest));
} else if (name === 'packages') {
  const { runPackages } = await import('./packages.js');
  process.exitCode = await runPackages(rest);
} else {
  console.error(`there is no demo ${name}; there are flights and packages`);
  process.exitCode = 2;
}
