import { tcpTransportWith, type Hello } from '#net';
import { tlsOf } from '#platform';
import type { Door } from '../door.js';
import { serveGateway } from './native-service.js';

/** The native protocol, used by the TypeScript client and the command line. */
export const nativeDoor: Door = {
  portOption: 'nativePort',
  listen({ options, services, access }, port) {
    const { bind: host, connectionsMax } = options;
    const hello: Hello = { nodeId: 0, clusterId: '', service: 'gateway', software: 'tideline', addresses: {} };
    const tls = tlsOf(options);
    const transport = tcpTransportWith(tls ? { server: tls } : {});
    return transport.listen({ host, port }, hello, serveGateway(services, access), { connectionsMax });
  },
};
