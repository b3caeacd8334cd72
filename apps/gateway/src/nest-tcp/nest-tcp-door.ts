import type { AddressInfo } from 'node:net';
import { TidelineJsonTcpServer } from '#net/nest';
import { clientWatchOf, type Door } from '../protocol/door.js';
import { operationsOf } from '../operations/operations.js';
import { Patterns } from './patterns.js';

/** Serves clients of Nest's own TCP transport. */
export const nestTcpDoor: Door = {
  portOption: 'nestPort',
  async listen(gateway, port) {
    const { options, tls, services, access, users } = gateway;
    const { bind: host, requestBytesMax: messageBytesMax } = options;
    const server = new TidelineJsonTcpServer({
      host,
      port,
      messageBytesMax,
      tls,
      watch: clientWatchOf(gateway, 'Nest'),
    });
    const { handlers } = new Patterns(services, access, operationsOf(services, users));
    for (const [cmd, handler] of handlers) server.addHandler({ cmd }, handler as never);
    await new Promise<void>((resolve, reject) => server.listen((error) => (error ? reject(error) : resolve())));
    const { port: bound } = server.unwrap<{ address(): AddressInfo }>().address();
    return { port: bound, drain: () => server.drain(), close: () => server.close() };
  },
};
