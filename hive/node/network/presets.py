"""Turns the settings, mainly `network`, into the limits and intervals of the transport."""

from __future__ import annotations

from hive.node.config import NodeConfig
from hive.node.network.links import LinkConfig
from hive.transport.datagrams.config import DatagramConfig
from hive.transport.stream_config import StreamConfig


def stream_config(settings: NodeConfig) -> StreamConfig:
    return StreamConfig.for_lan() if settings.network == "lan" else StreamConfig.for_internet()


def link_config(settings: NodeConfig) -> LinkConfig:
    return LinkConfig.for_lan() if settings.network == "lan" else LinkConfig.for_internet()


def datagram_config(settings: NodeConfig) -> DatagramConfig:
    is_lan = settings.network == "lan"
    return DatagramConfig.for_lan() if is_lan else DatagramConfig.for_internet()
