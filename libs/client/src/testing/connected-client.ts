import { SeededRng, type TidelineError } from '#kernel';
import { cleanups } from '../../../kernel/src/testing/index.js';
import { MemoryNetwork } from '../../../net/src/testing/index.js';
import type { TidelineClientOptions } from '../client-options.js';
import { TidelineClient } from '../tideline-client.js';
import { FakeGatewayCluster, VirtualTime } from './index.js';

/** A client of three gateways that have the topics `orders` and `wide`, in virtual time. It is closed after the test. */
export const setUp = async (options: Partial<TidelineClientOptions> & { readonly seeds?: number } = {}) => {
  const time = new VirtualTime();
  const network = new MemoryNetwork({ clock: time, scheduler: time, rng: new SeededRng(1) });
  const cluster = new FakeGatewayCluster({
    clock: time,
    transportOf: (machine) => network.transport(machine),
    topics: { orders: 1, wide: 4 },
  });
  const addresses = await cluster.start();
  const { seeds = 1, ...clientOptions } = options;
  const client = await time.until(
    TidelineClient.connect({
      addresses: addresses.slice(0, seeds),
      transport: network.transport('client'),
      clock: time,
      scheduler: time,
      rng: new SeededRng(2),
      ...clientOptions,
    }),
  );
  cleanups.push(async () => {
    await time.until(client.close());
    await time.until(cluster.stop());
  });
  const [one, two, three] = cluster.gateways;
  return { time, network, cluster, client, one, two, three, orders: cluster.partition('orders') };
};

export const errorOf = (promise: Promise<unknown>): Promise<TidelineError> =>
  promise.then(
    () => {
      throw new Error('expected an error');
    },
    (error: unknown) => error as TidelineError,
  );
