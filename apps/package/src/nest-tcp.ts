/** The part of `tideline/nest` that needs `@nestjs/microservices`. */
export { TidelineJsonClient } from '#net/nest';
