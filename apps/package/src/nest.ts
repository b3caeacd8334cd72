/** `tideline/nest`: the client for Nest applications, and a TCP client that cancels streams on unsubscribe. */
export * from './nest-module.js';
export * from './nest-tcp.js';
