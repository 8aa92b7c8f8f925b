module names

go 1.23
