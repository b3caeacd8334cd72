/**
 * A container's health check. It probes /livez of the node that was started with the same options.
 *
 *   node dist/libs/platform/src/health-check.js [the options of the node that are not in its variables or its file]
 *
 * It exits with 0, or with 1 and the reason. It runs every few seconds, so it imports little.
 */
import { request, type IncomingMessage } from 'node:http';
import { request as secureRequest } from 'node:https';
import { formatAddress, isWildcard } from './options/address.js';
import { loadOptions } from './options/options.js';

const ANSWER_TIMEOUT_MS = 2500;

const check = async (argv: readonly string[]): Promise<string> => {
  // All apps take their HTTP address from the same options, so any app name works here.
  const { bind, httpPort, tlsCert } = loadOptions({ app: 'standalone', argv, env: process.env, checksTogether: false });
  const host = !isWildcard(bind) ? bind : bind.includes(':') ? '::1' : '127.0.0.1';
  const address = formatAddress({ host, port: httpPort });
  const { statusCode } = await new Promise<IncomingMessage>((resolve, reject) => {
    const ask = tlsCert === null ? request : secureRequest;
    const asked = ask({
      host,
      port: httpPort,
      path: '/livez',
      headers: { host: 'localhost' },
      signal: AbortSignal.timeout(ANSWER_TIMEOUT_MS),
      // The certificate is for the name that clients use.
      rejectUnauthorized: false,
    });
    asked.once('response', resolve);
    asked.once('error', ({ message }) => reject(new Error(`${address} does not answer: ${message}`)));
    asked.end();
  });
  if (statusCode !== 200) throw new Error(`${address} answers with status ${statusCode}`);
  return `${address} is live`;
};

try {
  process.stdout.write(`${await check(process.argv.slice(2))}\n`);
  process.exit(0);
} catch (error) {
  process.stderr.write(`${(error as Error).message}\n`);
  process.exit(1);
}
