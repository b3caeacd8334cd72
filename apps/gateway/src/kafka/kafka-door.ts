import { formatAddress } from '#platform';
import { listenForSockets, type Door } from '../protocol/door.js';
import { gatewayBrokerId } from './brokers.js';
import { KafkaServer } from './kafka-server.js';

/** Serves Kafka's clients. Every standalone node and every gateway is a broker to them. */
export const kafkaDoor: Door = {
  portOption: 'kafkaPort',
  async listen(gateway, port) {
    const { options, services, access } = gateway;
    const { advertiseHost, kafkaAdvertised, region } = options;
    const server = new KafkaServer(services, access);
    const listener = await listenForSockets(gateway, port, (socket) => server.accept(socket), { name: 'Kafka' });
    const address = kafkaAdvertised ?? { host: advertiseHost, port: listener.port };
    const brokerId = services.ownNode ?? gatewayBrokerId(address);
    server.broker = { nodeId: brokerId, ...address, rack: region };
    services.peers.start({ brokerId, kafka: formatAddress(address), region });
    return {
      port: listener.port,
      drain: () => server.drain(),
      close() {
        server.close();
        return listener.close();
      },
    };
  },
};
