module read

go 1.23

require muster v0.0.0

replace muster => ../../../bindings/go
