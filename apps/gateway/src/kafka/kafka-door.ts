import { listenForSockets, type Door } from '../door.js';
import { KafkaServer } from './kafka-server.js';

/** Serves Kafka's clients. Their group coordinator must be a log node, so a separate gateway process has no Kafka port. */
export const kafkaDoor: Door = {
  portOption: 'kafkaPort',
  needsWholeNode: true,
  async listen({ options, services, access }, port) {
    const { advertiseHost, kafkaAdvertised, connectionsMax } = options;
    const server = new KafkaServer(services, access);
    const listener = await listenForSockets(options, port, (socket) => server.accept(socket), { connectionsMax });
    server.address = kafkaAdvertised ?? { host: advertiseHost, port: listener.port };
    return {
      port: listener.port,
      close() {
        const closed = listener.close();
        server.close();
        return closed;
      },
    };
  },
};
