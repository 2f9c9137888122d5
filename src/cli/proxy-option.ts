import { type Command, Option } from 'commander';
import { COMMAND_NETWORK } from '../net/command-network.js';
import { HttpProxy } from '../net/proxy.js';

/** It has no parser, because the error of a parser quotes the value, which may have a password. */
export function proxyOption(): Option {
  return new Option('--proxy <url>', 'an HTTP proxy for hosts beyond the local network; "env": use HTTPS_PROXY');
}

/** Applies --proxy to every connection of a command that has --at. */
export function addCommandNetwork(program: Command): void {
  program.hook('preAction', (_program, command) => {
    const isClient = command.options.some(({ long }) => long === '--at');
    COMMAND_NETWORK.proxy = isClient ? HttpProxy.of(command.opts()['proxy']) : undefined;
    COMMAND_NETWORK.awaitsLookups = isClient;
  });
}
