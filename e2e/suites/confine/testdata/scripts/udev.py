#!/usr/bin/python3
"""udev send: announces a USB device again and again, as udevd does. udev receive: prints what libudev accepts."""
import ctypes
import select
import socket
import struct
import sys
import time

KOBJECT_UEVENT, UDEV_GROUP = 15, 2
SOL_NETLINK, ADD_MEMBERSHIP = 270, 1


def send() -> None:
    properties = b"ACTION=add\0DEVPATH=/devices/usb1/1-1\0SUBSYSTEM=usb\0DEVTYPE=usb_device\0SEQNUM=1\0"
    header = b"libudev\0" + struct.pack("!I", 0xFEEDCAFE) + struct.pack("=7I", 40, 40, len(properties), 0, 0, 0, 0)
    events = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, KOBJECT_UEVENT)
    while True:
        events.sendto(header + properties, (0, UDEV_GROUP))
        time.sleep(0.2)


def receive() -> None:
    udev = ctypes.CDLL("libudev.so.1")
    for function in udev.udev_new, udev.udev_monitor_new_from_netlink, udev.udev_monitor_receive_device:
        function.restype = ctypes.c_void_p
    udev.udev_device_get_devpath.restype = ctypes.c_char_p
    monitor = ctypes.c_void_p(udev.udev_monitor_new_from_netlink(ctypes.c_void_p(udev.udev_new()), b"udev"))
    udev.udev_monitor_enable_receiving(monitor)
    events = socket.socket(fileno=udev.udev_monitor_get_fd(monitor))
    events.setsockopt(SOL_NETLINK, ADD_MEMBERSHIP, UDEV_GROUP)  # libudev joins only if it finds a real udevd
    select.select([events], [], [], 30)
    device = udev.udev_monitor_receive_device(monitor)
    print(udev.udev_device_get_devpath(ctypes.c_void_p(device)).decode() if device else "no event")


{"send": send, "receive": receive}[sys.argv[1]]()
