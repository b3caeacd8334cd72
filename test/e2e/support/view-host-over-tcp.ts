import { RoutingViewQuery } from '#apps/gateway';
import { serveViewQuery, type ViewHost } from '#apps/materializer';
import { systemClock, systemRng, systemScheduler } from '#kernel';
import { tcpTransport } from '#net';
import { map } from 'rxjs';
import type { MemoryCommandLog } from '../../../libs/command-log/src/testing/index.js';

export interface ViewHostOverTcp {
  readonly query: RoutingViewQuery;
  close(): Promise<void>;
}

/** Serves a view host over TCP, as a separate process would, and returns a client of it. */
export const serveOverTcp = async (host: ViewHost, log: MemoryCommandLog): Promise<ViewHostOverTcp> => {
  const hello = { nodeId: 0, clusterId: '', service: 'view', software: 'test', addresses: {} };
  const listener = await tcpTransport.listen({ host: '127.0.0.1', port: 0 }, hello, serveViewQuery(host));
  const view = `127.0.0.1:${listener.port}`;
  const query = new RoutingViewQuery({
    transport: tcpTransport,
    clock: systemClock,
    scheduler: systemScheduler,
    rng: systemRng,
    changes: log.changes.pipe(
      map((cluster) => ({ ...cluster, nodes: cluster.nodes.map((node) => ({ ...node, addresses: { view } })) })),
    ),
    local: null,
  });
  return {
    query,
    close: async () => {
      await query.close();
      await host.close();
      await listener.close();
    },
  };
};
