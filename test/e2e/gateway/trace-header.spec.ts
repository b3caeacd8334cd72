import { expect, test } from '@jest/globals';
import { context, propagation, trace } from '@opentelemetry/api';
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';
import { TidelineClient } from '#client';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { LONG_DEADLINES } from '../../support/deadlines.js';
import { startTestGateway } from '../support/test-gateway.js';

test("a write has a span in its caller's trace, and its record names that span", async () => {
  const gateway = await startTestGateway();
  cleanups.push(() => gateway.stop());
  const client = await TidelineClient.connect({ ...LONG_DEADLINES, addresses: [`127.0.0.1:${gateway.nativePort}`] });
  cleanups.push(() => client.close());
  const exporter = new InMemorySpanExporter();
  new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
  cleanups.push(() => [trace, context, propagation].forEach((api) => api.disable()));

  const { traceId } = await trace.getTracer('test').startActiveSpan('request', async (request) => {
    await client.set('default', 'greeting', 'hello');
    return request.spanContext();
  });

  const [{ headers }] = (await client.fetch('default', { from: 0 })).records;
  const [send] = exporter.getFinishedSpans();
  expect(send.name).toBe('send default');
  expect(headers.map(({ name, value }) => `${name}: ${String(value)}`)).toEqual([
    `traceparent: 00-${traceId}-${send.spanContext().spanId}-01`,
  ]);
});
