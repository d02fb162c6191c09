<?php
namespace App;

use Illuminate\Support\Facades\{DB, Route};

class Routes extends \Illuminate\Foundation\Support\Providers\RouteServiceProvider
{
    public function map()
    {
        Route::get('/', fn () => view('index', ['sum' => bcadd('1', '2')]));
        Route::get('/note', fn () => DB::table('notes')->insertGetId(['title' => 'a']));
    }
}
