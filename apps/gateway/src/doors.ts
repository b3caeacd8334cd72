import { Inject, Injectable, type OnApplicationBootstrap } from '@nestjs/common';
import { HealthRegistry, PLATFORM, type Platform } from '#platform';
import { whenShortOfFiles } from '#storage';
import { Access } from './access/access.js';
import { UserAdministration } from './access/user-administration.js';
import type { Door, Gateway, OpenDoor } from './protocol/door.js';
import { grpcDoor } from './grpc/grpc-door.js';
import { kafkaDoor } from './kafka/kafka-door.js';
import { nativeDoor } from './native/native-door.js';
import { nestTcpDoor } from './nest-tcp/nest-tcp-door.js';
import { redisDoor } from './redis/redis-door.js';
import { GatewayServices } from './gateway-services.js';

const DOORS = {
  native: nativeDoor,
  nest: nestTcpDoor,
  redis: redisDoor,
  grpc: grpcDoor,
  kafka: kafkaDoor,
} satisfies Record<string, Door>;

/** The protocols with ports of their own. REST is on the port of the Nest application (http-endpoint.ts). */
@Injectable()
export class Doors implements OnApplicationBootstrap {
  private readonly gateway: Gateway;
  private readonly open = new Map<string, OpenDoor>();

  constructor(
    @Inject(PLATFORM) platform: Platform,
    @Inject(GatewayServices) services: GatewayServices,
    @Inject(Access) access: Access,
    @Inject(UserAdministration) users: UserAdministration,
    @Inject(HealthRegistry) health: HealthRegistry,
  ) {
    this.gateway = { ...platform, services, access, users, health };
    platform.stop.at('requests', () => services.streams.close());
    platform.stop.at('services', () => services.close().finally(() => access.close()));
  }

  /** Returns the bound port, which the system chose if port 0 was requested. */
  portOf(name: keyof typeof DOORS): number {
    return this.open.get(name)!.port;
  }

  async onApplicationBootstrap(): Promise<void> {
    const { options, connections, machine, stop } = this.gateway;
    // Only sockets have descriptors to give up. A simulated process that is killed would also stay in the list for good, with its memory.
    if (machine.hasSockets)
      stop.at(
        'logs',
        whenShortOfFiles(() => connections.shed()),
      );
    for (const [name, door] of Object.entries<Door>(machine.hasSockets ? DOORS : { native: nativeDoor })) {
      if (stop.hasBegun) return;
      const open = await door.listen(this.gateway, options[door.portOption]);
      this.open.set(name, open);
      stop.until('requests', () => open.drain());
      stop.at('services', () => open.close());
    }
  }
}
