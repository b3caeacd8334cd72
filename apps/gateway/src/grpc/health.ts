import { status, type ServerUnaryCall, type ServerWritableStream, type sendUnaryData } from '@grpc/grpc-js';
import type { HealthRegistry } from '#platform';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { errorAnswer } from './status.js';

interface HealthRequest {
  readonly service?: string;
}

interface HealthAnswer {
  readonly status: 'SERVING' | 'NOT_SERVING' | 'SERVICE_UNKNOWN';
}

const WATCH_EVERY_MS = 1000;

/** `grpc.health.v1.Health` reports the result of `/readyz` for the node and for each of its services. */
export const healthService = (
  health: HealthRegistry,
  { streams, time }: ProtocolServices,
  known: ReadonlySet<string>,
) => {
  const statusOf = async ({ service = '' }: HealthRequest): Promise<HealthAnswer> => {
    if (service !== '' && !known.has(service)) return { status: 'SERVICE_UNKNOWN' };
    const ready = await health.ready({ verbose: false });
    return { status: ready.status === 200 ? 'SERVING' : 'NOT_SERVING' };
  };
  return {
    check: async ({ request }: ServerUnaryCall<HealthRequest, HealthAnswer>, answer: sendUnaryData<HealthAnswer>) => {
      const found = await statusOf(request);
      if (found.status !== 'SERVICE_UNKNOWN') answer(null, found);
      else answer({ code: status.NOT_FOUND, details: `there is no service ${request.service}` });
    },
    watch: async (call: ServerWritableStream<HealthRequest, HealthAnswer>) => {
      let cancel = (): void => undefined;
      let release = (): void => undefined;
      const stop = (): void => {
        cancel();
        release();
      };
      const end = (error: unknown): void => {
        stop();
        call.emit('error', errorAnswer(error, false));
      };
      let lastStatus = '';
      const poll = async (): Promise<void> => {
        const found = await statusOf(call.request);
        if (call.cancelled || call.writableEnded) return;
        if (found.status !== lastStatus) call.write(found);
        lastStatus = found.status;
        cancel = time.scheduler.after(WATCH_EVERY_MS, () => void poll());
      };
      call.on('cancelled', stop);
      try {
        release = streams.add('watches', (error) => {
          call.write({ status: 'NOT_SERVING' });
          end(error);
        });
        await poll();
      } catch (error) {
        end(error);
      }
    },
  };
};
