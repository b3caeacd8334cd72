import swagger from '@fastify/swagger';
import webSocketPlugin from '@fastify/websocket';

// A node inside a Nest 10 application runs on that application's Fastify 4. These plugins ask for Fastify 5, but work on both.
for (const plugin of [swagger, webSocketPlugin])
  Object.assign(Reflect.get(plugin, Symbol.for('plugin-meta')) as object, { fastify: '4.x || 5.x' });

export { swagger, webSocketPlugin };
