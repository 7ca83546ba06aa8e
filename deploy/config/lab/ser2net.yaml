%YAML 1.1
---
# The consoles of one host, for ser2net 4. reset-board.sh needs the admin port.
# It finds a connection by its name, which must be "console" followed by the port.
admin:
  accepter: tcp,127.0.0.1,2000

connection: &console4001
  accepter: tcp,4001
  connector: serialdev,/dev/serial/by-id/usb-FIRST-BOARD,115200n81,local

connection: &console4002
  accepter: tcp,4002
  connector: serialdev,/dev/serial/by-id/usb-SECOND-BOARD,115200n81,local
