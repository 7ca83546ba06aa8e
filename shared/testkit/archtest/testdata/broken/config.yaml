clock: store # DESIGN 4.1
pause: 3s # DESIGN 4.8
