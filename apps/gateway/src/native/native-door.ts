import { GATEWAY_STREAMS_MAX, type Hello } from '#net';
import { clientWatchOf, type Door } from '../protocol/door.js';
import { serveGateway } from './native-service.js';

/** The native protocol, used by the TypeScript client and the command line. */
export const nativeDoor: Door = {
  portOption: 'nativePort',
  listen(gateway, port) {
    const { options, tls, services, access, machine } = gateway;
    const { bind: host, connectionsMax } = options;
    const hello: Hello = { nodeId: 0, clusterId: '', service: 'gateway', software: 'tideline', addresses: {} };
    const transport = machine.transportWith({ ...(tls && { server: tls }), watch: clientWatchOf(gateway, 'native') });
    return transport.listen({ host, port }, hello, serveGateway(services, access), {
      connectionsMax,
      streamsMax: GATEWAY_STREAMS_MAX,
    });
  },
};
