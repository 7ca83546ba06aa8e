- hosts: all
  remote_user: deploy
  gather_facts: false
  tasks:
    - name: Switch to the release
      ansible.builtin.file: {src: "{{ version }}", dest: /srv/blog/current, state: link, force: true, follow: false}
    - name: Restart the service
      ansible.builtin.command: systemctl --user restart blog
