module example.test/broken

go 1.27
