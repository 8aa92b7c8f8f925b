module muster

go 1.23
