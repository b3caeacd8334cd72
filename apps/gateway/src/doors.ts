import {
  Inject,
  Injectable,
  type BeforeApplicationShutdown,
  type OnApplicationBootstrap,
  type OnModuleDestroy,
} from '@nestjs/common';
import { HealthRegistry, PLATFORM, type Platform } from '#platform';
import { whenShortOfFiles } from '#storage';
import { Access } from './access/access.js';
import { UserAdministration } from './access/user-administration.js';
import type { Door, Gateway, OpenDoor } from './door.js';
import { grpcDoor } from './grpc/grpc-door.js';
import { kafkaDoor } from './kafka/kafka-door.js';
import { nativeDoor } from './native/native-door.js';
import { nestTcpDoor } from './nest-tcp/nest-tcp-door.js';
import { redisDoor } from './redis/redis-door.js';
import { GatewayServices } from './service/gateway-services.js';

const DOORS = {
  native: nativeDoor,
  nest: nestTcpDoor,
  redis: redisDoor,
  grpc: grpcDoor,
  kafka: kafkaDoor,
} satisfies Record<string, Door>;

/** The protocols with ports of their own. REST is on the port of the Nest application (rest/http-endpoint.ts). */
@Injectable()
export class Doors implements OnApplicationBootstrap, OnModuleDestroy, BeforeApplicationShutdown {
  private readonly gateway: Gateway;
  private readonly open = new Map<string, OpenDoor>();
  private stopShedding = (): void => undefined;

  constructor(
    @Inject(PLATFORM) platform: Platform,
    @Inject(GatewayServices) services: GatewayServices,
    @Inject(Access) access: Access,
    @Inject(UserAdministration) users: UserAdministration,
    @Inject(HealthRegistry) health: HealthRegistry,
  ) {
    this.gateway = { ...platform, services, access, users, health };
  }

  /** Returns the bound port, which the system chose if port 0 was requested. */
  portOf(name: keyof typeof DOORS): number {
    return this.open.get(name)!.port;
  }

  async onApplicationBootstrap(): Promise<void> {
    const { options, connections, machine } = this.gateway;
    this.stopShedding = whenShortOfFiles(() => connections.shed());
    for (const [name, door] of Object.entries<Door>(machine.hasSockets ? DOORS : { native: nativeDoor }))
      this.open.set(name, await door.listen(this.gateway, options[door.portOption]));
  }

  /** Nest calls this before anything closes. Most of the shutdown timeout is left to the views and the log. */
  async onModuleDestroy(): Promise<void> {
    const timeoutMs = this.gateway.options.shutdownTimeoutMs / 5;
    await Promise.all([...this.open.values()].map(async (door) => door.drain?.(timeoutMs)));
  }

  async beforeApplicationShutdown(): Promise<void> {
    this.stopShedding();
    await Promise.all([...this.open.values()].map((door) => door.close()));
  }
}
