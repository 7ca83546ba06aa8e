# On each runner, this replaces the key providers of sidecar.yaml. A runner has no reset hook.
# Do not keep connect://*, through which a job reaches the ports of every board.
providers:
  - name: console
    url: tcp://{labels.host}:{labels.console_port}
    scopes: [acme/device:*]
  - name: power
    url: tcp://{labels.host}:{labels.power_port}
    scopes: [acme/device:*]
