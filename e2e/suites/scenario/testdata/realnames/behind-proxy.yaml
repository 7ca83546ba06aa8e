node: runner
data_dir: /mnt/node
authority:
  addresses: ["198.51.100.7:7400"]   # there is no route to it
  people_address: "198.51.100.7:7401"
  ca_file: /mnt/a/ca.pem
  join_token_file: /mnt/join
