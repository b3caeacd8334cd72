/** `tideline/nest`: the client for Nest applications, and a TCP client that cancels streams on unsubscribe. */
export * from '#client/nest';
export { TidelineJsonClient } from '#net/nest';
