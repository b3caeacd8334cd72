import { systemClock, systemScheduler } from '#kernel';
import { ViewHost } from '../../../../apps/materializer/src/view-host.js';
import { startTestGateway, type TestGateway } from '../../support/test-gateway.js';

/** Starts a gateway over an in-memory log and a materializer's view host. */
export const startRedisGateway = async (
  settings: Omit<NonNullable<Parameters<typeof startTestGateway>[0]>, 'viewQuery'> = {},
): Promise<TestGateway> => {
  let host: ViewHost | null = null;
  const gateway = await startTestGateway({
    ...settings,
    viewQuery: (log) => (host = new ViewHost({ log, clock: systemClock, scheduler: systemScheduler })).reader,
  });
  return {
    ...gateway,
    stop: async () => {
      host?.close();
      await gateway.stop();
    },
  };
};
