# The inventory of a lab with two hosts. Add it to authority.yaml.
# nodes lists the host, which resets the board, and the runners, which use it.
devices:
  - scope: acme/device:board-1
    nodes: [lab-1, "ci-*"]
    labels: {model: imx8, serial: B-001, host: lab-1, console_port: 4001, power_port: 5001}
  - scope: acme/device:board-2
    nodes: [lab-1, "ci-*"]
    labels: {model: imx8, serial: B-002, host: lab-1, console_port: 4002, power_port: 5002}
  - scope: acme/device:board-3
    nodes: [lab-2, "ci-*"]
    labels: {model: imx8, serial: B-003, host: lab-2, console_port: 4001, power_port: 5001}
  - scope: acme/device:board-4
    nodes: [lab-2, "ci-*"]
    labels: {model: imx8, serial: B-004, host: lab-2, console_port: 4002, power_port: 5002}
