import { expect } from '@jest/globals';

/** By default Jest compares buffers slowly, as objects with a property for each byte. */
expect.addEqualityTesters([(a, b) => (Buffer.isBuffer(a) && Buffer.isBuffer(b) ? a.equals(b) : undefined)]);

/** Fastify searches all loaded modules for the name of an unnamed plugin, which under Jest adds a second to each server start. */
// oxlint-disable-next-line no-extend-native -- the plugins of Nest have no names either
Object.defineProperty(Function.prototype, Symbol.for('fastify.display-name'), { value: 'plugin', writable: true });
